# expect: FILE:3: sockets[0].channels[0]: leave_function needs a join function, whose module and nodes it uses
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: param, param: u}], channels: [{topic: api, leave_function: leave}]}]
