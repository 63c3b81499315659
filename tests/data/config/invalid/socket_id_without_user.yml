# expect: FILE:3: sockets[0].id: "users" must hold {user_id} or {session} once, as in users_socket:{user_id}
listen: {port: 0}
sockets: [{path: /socket, user_id_param: u, id: users, channels: [{topic: a}]}]
