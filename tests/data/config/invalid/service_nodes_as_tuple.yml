# expect: FILE:6: not YAML: while parsing a flow node, did not find expected node content (write a function that names nodes as nodes_module, nodes_function and nodes_args)
listen: {port: 4000}
sockets: [{path: /socket, channels: [{topic: api}]}]
services:
  - service: chat
    nodes: {ClusterHelper, :get_nodes, [:chat]}
