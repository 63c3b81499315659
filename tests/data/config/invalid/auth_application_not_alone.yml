# expect: FILE:3: sockets[0].auth[0]: application must be the only method; give clients with tokens a socket of their own
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: application}, {type: none}], channels: [{topic: api}]}]
