# expect: FILE:4: services[0]: module does not go with otp_app, which finds the services and their modules
listen: {port: 4000}
sockets: [{path: /socket, user_id_param: u, channels: [{topic: api}]}]
services: [{otp_app: shop, nodes: [a@b], module: M}]
