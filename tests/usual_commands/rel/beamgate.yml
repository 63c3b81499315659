sockets: [{path: /calls, auth: [{type: none}], channels: [{topic: "api:*"}]}]
http_api: {path: /rpc}
services: [{service: info, module: Site.Info, function: get_config, nodes: ["${BEAMGATE_NODE}"]}]
