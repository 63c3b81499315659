# expect: FILE:5: sockets[0].channels: is an empty list; it must be filled
listen: {port: 4000}
sockets:
  - path: /socket
    channels: []
