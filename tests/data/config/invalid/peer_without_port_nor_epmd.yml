# expect: FILE:6: services[0]: with node.epmd false the node svc@host needs its port, as in svc@host:9100, or discovery.port
node: {epmd: false}
listen: {port: 4000}
sockets: [{path: /socket, user_id_param: u, channels: [{topic: api}]}]
services:
  - {service: a, nodes: [svc@host], module: M, function: f}
