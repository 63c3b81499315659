# expect: FILE:3: node.call_way: "rpc" is not known; use batch, erpc, rex or spawn
listen: {port: 4000}
node: {call_way: rpc}
sockets: [{path: /socket, channels: [{topic: api}]}]
