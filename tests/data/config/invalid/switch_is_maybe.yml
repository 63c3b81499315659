# expect: FILE:3: console.enabled: "maybe" is neither true nor false
listen: {port: 4000}
console: {enabled: maybe}
sockets: [{path: /socket, channels: [{topic: api}]}]
