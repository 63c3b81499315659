# expect: FILE:3: sockets[0].auth[0].algorithm: "none" is not known; use HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512 or EdDSA
listen: {port: 0}
sockets: [{path: /socket, auth: [{type: jwt, key_file: /k, algorithm: none}], channels: [{topic: api}]}]
