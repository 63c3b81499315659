# expect: FILE:3: security.mfa_allowlist: is an empty list; it must be filled (leave the key out to do without it)
listen: {port: 4000}
security: {mfa_allowlist: []}
sockets: [{path: /socket, user_id_param: u, channels: [{topic: a}]}]
