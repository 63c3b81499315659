# expect: FILE:4: unknown key "colour" in pull; known are: timeout_ms, interval_ms, node_allowlist
listen: {port: 4000}
pull:
  colour: red
sockets: [{path: /socket, channels: [{topic: api}]}]
