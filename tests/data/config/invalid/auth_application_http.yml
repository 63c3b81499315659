# expect: FILE:4: http_api.socket: /socket, the default, has auth of type application, and calls by HTTP never take the session's cookie; name a socket that takes tokens
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: application}], channels: [{topic: api}]}]
http_api: {path: /api}
