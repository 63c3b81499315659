# expect: FILE:3: sockets[0].auth[0].type: "phoenix" is not known; use application, phoenix_token, phoenix_encrypted, jwt, remote, param or none
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: phoenix}], channels: [{topic: api}]}]
