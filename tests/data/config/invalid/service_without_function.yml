# expect: FILE:4: services[0]: the key "function" is missing
listen: {port: 4000}
sockets: [{path: /socket, user_id_param: u, channels: [{topic: api}]}]
services: [{service: a, nodes: [a@b], module: M}]
