# expect: FILE:2: listen.address: "localhost" is not an IP address; write 0.0.0.0 for all IPv4 or "::", in quotes, for all addresses
listen: {port: 4000, address: localhost}
sockets: [{path: /socket, channels: [{topic: api}]}]
