defmodule Beamgate.Test.Distribution do
  @moduledoc false
  # Makes the test VM a node that the gateway can connect to.
  #
  # A node starts only if epmd takes its name. An epmd daemon would outlive the tests, and an epmd of our own would end
  # under other VMs that have begun to use it. So if none runs, a process here answers the registration, and then frees
  # the port at once. The gateway is told the node's port.

  @loopback {127, 0, 0, 1}
  @alive_request 120
  @alive_response 118
  # Another test VM may take a port first, or end its answering while this one registers.
  @attempts 5

  @doc "Names the VM, after `prefix`. Returns the port of the node, or `:epmd` if somebody else has named it."
  @spec ensure!(String.t()) :: :inet.port_number() | :epmd
  def ensure!(prefix) do
    case :persistent_term.get(__MODULE__, nil) do
      {name, port} when name == node() -> port
      _ -> if Node.alive?(), do: :epmd, else: start!(prefix, @attempts)
    end
  end

  @spec start!(String.t(), pos_integer()) :: :inet.port_number()
  defp start!(prefix, attempts) do
    name = :"#{prefix}_#{Base.encode16(:crypto.strong_rand_bytes(4), case: :lower)}@127.0.0.1"
    port = free_port()
    settings = [inet_dist_use_interface: @loopback, inet_dist_listen_min: port, inet_dist_listen_max: port]

    case with_kernel_settings(settings, fn -> with_epmd(fn -> :net_kernel.start([name, :longnames]) end) end) do
      {:ok, _} ->
        :persistent_term.put(__MODULE__, {name, port})
        port

      {:error, _} when attempts > 1 ->
        start!(prefix, attempts - 1)

      {:error, reason} ->
        raise "beamgate cannot name this VM. Erlang needs a HOME for its cookie. The reason: #{inspect(reason)}"
    end
  end

  @spec free_port() :: :inet.port_number()
  defp free_port do
    {:ok, listener} = :gen_tcp.listen(0, ip: @loopback)
    {:ok, port} = :inet.port(listener)
    :ok = :gen_tcp.close(listener)
    port
  end

  @spec with_kernel_settings(keyword(), (() -> result)) :: result when result: term()
  defp with_kernel_settings(settings, fun) do
    earlier = Keyword.take(Application.get_all_env(:kernel), Keyword.keys(settings))
    Application.put_all_env(kernel: settings)

    try do
      fun.()
    after
      for {key, _} <- settings, do: Application.delete_env(:kernel, key)
      Application.put_all_env(kernel: earlier)
    end
  end

  @spec with_epmd((() -> result)) :: result when result: term()
  defp with_epmd(fun) do
    case :gen_tcp.listen(epmd_port(), [:binary, ip: @loopback, active: false, reuseaddr: true]) do
      {:ok, listener} ->
        spawn(fn -> take_names(listener) end)
        result = fun.()
        :ok = :gen_tcp.close(listener)
        result

      {:error, _} ->
        fun.()
    end
  end

  @spec epmd_port() :: :inet.port_number()
  defp epmd_port do
    case :init.get_argument(:epmd_port) do
      {:ok, [[port | _] | _]} -> List.to_integer(port)
      _ -> 4369
    end
  end

  # The connections end with this process. A node then registers with the real epmd, if one is started later.
  @spec take_names(:gen_tcp.socket()) :: :ok
  defp take_names(listener) do
    with {:ok, socket} <- :gen_tcp.accept(listener) do
      with {:ok, <<_::16, @alive_request, _::binary>>} <- :gen_tcp.recv(socket, 0, 1000),
           do: :gen_tcp.send(socket, <<@alive_response, 0, System.os_time(:second)::32>>)

      take_names(listener)
    end

    :ok
  end
end
