# Only the holder's word makes a file whole (F-1638).
defmodule TransferTest do
  use ExUnit.Case, async: true

  alias Beamgate.Files.Transfer

  # Reads from a holder that sends the parts, and then calls `finish` with the reader.
  defp read(parts, finish) do
    holder =
      spawn(fn ->
        reader = receive do: ({Transfer, :claim, reader} -> reader)
        Transfer.tell(reader, :ready)
        for part <- parts, do: :next = Transfer.ask(reader, {:part, part})
        finish.(reader)
      end)

    {peer, :ready} = Transfer.claim(holder)
    Transfer.read(peer, [], &{:ok, &2 ++ [&1]})
  end

  for parts <- [[], ["a", "b"]] do
    test "a file of #{length(parts)} parts is whole when its holder says so" do
      assert read(unquote(parts), &Transfer.tell(&1, :done)) == {:done, unquote(parts)}
    end

    test "a file is not whole when its holder ends or gives up after #{length(parts)} parts" do
      for reason <- [:normal, :shutdown, :kill] do
        assert read(unquote(parts), fn _ -> Process.exit(self(), reason) end) == :gone
      end

      for word <- [:gone, {:raised, :error, :badarg, []}] do
        assert read(unquote(parts), &Transfer.tell(&1, word)) == word
      end
    end
  end
end
