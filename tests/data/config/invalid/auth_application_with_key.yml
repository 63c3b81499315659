# expect: FILE:3: sockets[0].auth[0]: application takes no key
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: application, user_id_path: id}], channels: [{topic: api}]}]
