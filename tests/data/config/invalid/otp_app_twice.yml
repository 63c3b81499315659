# expect: FILE:4: services[1]: the otp_app "mail" is listed twice
listen: {port: 4000}
sockets: [{path: /socket, user_id_param: u, channels: [{topic: api}]}]
services: [{otp_app: [shop, mail], nodes: [a@b]}, {otp_app: mail, nodes: [c@d]}]
