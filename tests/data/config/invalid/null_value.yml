# expect: FILE:2: listen.host: has no value; it must be a string (leave the key out to do without it)
listen: {port: 4000, host: ~}
sockets: [{path: /socket, channels: [{topic: api}]}]
