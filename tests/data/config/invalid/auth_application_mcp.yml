# expect: FILE:4: mcp.socket: /socket has auth of type application, and calls by HTTP never take the session's cookie; name a socket that takes tokens
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: application}], channels: [{topic: api}]}]
mcp: {path: /mcp, socket: /socket, functions: ["*/*"]}
