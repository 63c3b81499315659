// Elixir that makes a node lose the packets of some of its connections.
"use strict";

// The addresses of all nodes that are connected, hidden or not.
const LINK_PEERS = `for node <- Node.list(:connected),
  {:ok, {:net_address, peer, _, _, _}} <- [:net_kernel.node_info(node, :address)], do: peer`;

const socketsTo = (peers) => `for port <- Port.list(), Port.info(port, :name) == {:name, ~c"tcp_inet"},
  {:ok, peer} <- [:inet.peername(port)], peer in (${peers}), do: port`;

// With an IP_MINTTL of 255 a socket drops all that comes. With a TCP_MD5SIG key it signs its own packets, so its peer
// on 127.0.0.1 drops those. A key of no bytes removes the key.
const options = (ttl, keyBytes) => `[{:raw, 0, 21, <<${ttl}::native-32>>},
  {:raw, 6, 14, <<2::native-16, 0::16, 127, 0, 0, 1, 0::122*8, ${keyBytes}::native-16, 0::32, 1::80*8>>}]`;

// The code returns the number of connections.
const losePackets = (peers, ms) => `sockets = (${socketsTo(peers)})
  for socket <- sockets, do: :ok = :inet.setopts(socket, ${options(255, 8)})
  Process.sleep(${ms})
  for socket <- sockets, do: :inet.setopts(socket, ${options(0, 0)})
  length(sockets)`;

module.exports = { LINK_PEERS, losePackets };
