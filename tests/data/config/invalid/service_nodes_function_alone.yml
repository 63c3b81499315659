# expect: FILE:4: services[0]: a function that names the nodes needs both nodes_module and nodes_function
listen: {port: 4000}
sockets: [{path: /socket, channels: [{topic: api}]}]
services: [{service: a, nodes_function: get_nodes, module: M, function: f}]
