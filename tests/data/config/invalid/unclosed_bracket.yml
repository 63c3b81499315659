# expect: FILE:4: not YAML: while parsing a flow sequence, did not find expected ',' or ']' (a missing bracket? inside [ ] and { }, ${NAME} needs quotes)
listen: {port: 4000}
sockets: [{path: /socket, channels: [{topic: a}]}
