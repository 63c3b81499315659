# expect: FILE:4: services[0].nodes[0]: must be a string, not a group of keys
listen: {port: 4000}
sockets: [{path: /socket, channels: [{topic: api}]}]
services: [{service: a, nodes: [{a: b}], module: M, function: f}]
