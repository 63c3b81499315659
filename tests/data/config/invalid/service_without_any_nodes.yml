# expect: FILE:4: services[0]: nodes is missing or empty; list them, or set nodes_module and nodes_function
listen: {port: 4000}
sockets: [{path: /socket, channels: [{topic: api}]}]
services: [{service: a, nodes: [], module: M, function: f}]
