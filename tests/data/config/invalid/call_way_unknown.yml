# expect: FILE:3: node.call_way: "rpc" is not known; use erpc, rex, spawn or batch
listen: {port: 4000}
node: {call_way: rpc}
sockets: [{path: /socket, channels: [{topic: api}]}]
