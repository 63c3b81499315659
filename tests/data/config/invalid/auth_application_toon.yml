# expect: FILE:3: sockets[0].auth[0]: application shares its socket with Phoenix, which does not speak TOON
listen: {port: 0}
sockets: [{path: /socket, serializer: toon, auth: [{type: application}], channels: [{topic: api}]}]
