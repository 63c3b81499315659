# expect: FILE:3: sockets[0].auth[0]: application allows no channel with override_user_id: false, on which a client names its own user
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: application}], channels: [{topic: api, override_user_id: false}]}]
