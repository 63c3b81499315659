# Tests of beamgate_link.erl, which keeps a dead or frozen gateway from stalling the node.
defmodule LinkTest do
  use ExUnit.Case

  @loopback {127, 0, 0, 1}

  defp owner_of(node) do
    Enum.find_value(Stream.interval(5), fn _ ->
      with {:ok, :pending} <- :net_kernel.node_info(node, :state),
           {:ok, owner} <- :net_kernel.node_info(node, :owner),
           do: owner,
           else: (_ -> nil)
    end)
  end

  defp connect(port), do: :gen_tcp.connect(@loopback, port, [:binary, active: false, packet: 2])

  # These two tests fail when a release of OTP renames the private functions that the guard looks for.
  test "knows the node's own attempt to connect (D-27)" do
    {:ok, listener} = :gen_tcp.listen(0, [:binary, ip: @loopback, active: false, packet: 2])
    {:ok, port} = :inet.port(listener)
    {:ok, epmd} = connect(String.to_integer(System.fetch_env!("ERL_EPMD_PORT")))
    :ok = :gen_tcp.send(epmd, <<?x, port::16, ?H, 0, 6::16, 6::16, 6::16, "silent", 0::16>>)
    :ok = :inet.setopts(epmd, packet: 0)
    {:ok, <<_, 0, _::binary>>} = :gen_tcp.recv(epmd, 0)

    send({:anybody, :"silent@127.0.0.1"}, :hello)
    {:ok, socket} = :gen_tcp.accept(listener)
    {:ok, _name} = :gen_tcp.recv(socket, 0)
    assert :beamgate_link.is_dialling(owner_of(:"silent@127.0.0.1"))
  end

  test "does not take the handshake of a gateway that comes back for one (D-27)" do
    {:port, port, _} = :erl_epmd.port_please(hd(:string.split(to_charlist(node()), ~c"@")), @loopback)
    {:ok, socket} = connect(port)
    :ok = :gen_tcp.send(socket, <<?N, 0xD075F5FBC::64, 1::32, 14::16, "back@127.0.0.1">>)
    {:ok, "sok"} = :gen_tcp.recv(socket, 0)
    {:ok, _challenge} = :gen_tcp.recv(socket, 0)
    refute :beamgate_link.is_dialling(owner_of(:"back@127.0.0.1"))
  end

  test "reports a link that takes no timeout" do
    assert {:error, _} = :beamgate_link.protect(:"nobody@127.0.0.1")
  end
end
