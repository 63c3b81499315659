# expect: FILE:3: push.token: must be a string, not a group of keys
listen: {port: 4000}
push: {token: {a: topsecret}}
sockets: [{path: /socket, user_id_param: u, channels: [{topic: a}]}]
