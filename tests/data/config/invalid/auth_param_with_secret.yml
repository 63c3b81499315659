# expect: FILE:3: sockets[0].auth[0]: param takes no key but param and roles_path
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: param, param: u, salt: s}], channels: [{topic: api}]}]
