# expect: FILE:3: sockets[0].auth[0]: jwt needs one of secret_file, secret, key_file, jwks_file and jwks_url, or issuer alone
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: jwt}], channels: [{topic: api}]}]
