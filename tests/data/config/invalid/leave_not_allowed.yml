# expect: FILE:3: sockets[0].channels[0]: Elixir.A:leave is not among the functions that may be called
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: param, param: u}], channels: [{topic: api, join_module: A, join_function: join, join_nodes: [a@127.0.0.1], leave_function: leave}]}]
security: {mfa_allowlist: ["A:join"]}
