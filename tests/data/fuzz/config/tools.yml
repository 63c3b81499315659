---
x-nodes: &nodes
  - :"a@b"
  - :c@d
x-service: &service {module: M, function: f, nodes: *nodes, args: [True, 1e+06, !!str 5, ":a"]}
node:
  cookie: |
    $${a}${E:-b}
  call_way: :spawn
listen:
  port: ${N}
  trusted_proxies: []
limits: null
drain: {batch: 4_000, timeout_ms: 1.2096e+06}
log: {access: yes, level: "${UNSET:-:info}"}
applications: [{nodes: *nodes}]
services:
  - {<<: *service, service: a}
  - <<: [{service: b}, *service]
---
