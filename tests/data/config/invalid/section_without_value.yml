# expect: FILE:2: listen: has no value; it must be a group of keys
listen:
sockets: [{path: /socket, channels: [{topic: api}]}]
