sockets: [{path: /calls, auth: [{type: none}], channels: [{topic: "api:*"}]}]
http_api: {path: /rpc}
services: [{otp_app: site, nodes: ["${BEAMGATE_NODE}"]}]
