defaults: 0.9
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: 4000}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
services: [{service: desk, nodes: [desk@127.0.0.1], module: Desk, function: get_config}]
http_api: {path: /api}
