defmodule Beamgate.Test.Log do
  @moduledoc false
  # Reads the test gateway's log. The gateway writes a request's line before it answers, so a file, unlike a pipe with a
  # reader of its own, has the line when the answer arrives.

  alias Beamgate.Test.Json

  @doc "Returns the place of the next line."
  @spec position(Path.t()) :: non_neg_integer()
  def position(file), do: File.stat!(file).size

  @doc "Returns the fields of the whole lines from a position on that contain one of the texts."
  @spec lines(Path.t(), non_neg_integer(), [String.t()]) :: [map()]
  def lines(file, from, texts) do
    read = File.open!(file, [:read, :raw, :binary], &:file.pread(&1, from, position(file) - from))
    whole = with({:ok, text} <- read, do: text |> String.split("\n") |> Enum.drop(-1), else: (_ -> []))
    for "{" <> _ = line <- whole, String.contains?(line, texts), do: Json.decode!(line)
  end

  @doc "Whether a call has had to wait for a place or a node."
  @spec queued?(Path.t(), non_neg_integer(), String.t()) :: boolean()
  def queued?(file, from, request_id) do
    file |> lines(from, [request_id]) |> Enum.any?(&(&1["msg"] == "an acknowledged call waits"))
  end

  @doc "Returns the line that says why a request or its join has failed. Of two, the later one has the values that the first hides."
  @spec failure(Path.t(), non_neg_integer(), String.t()) :: map() | nil
  def failure(file, from, request_id) do
    {of_request, others} = file |> lines(from, [request_id]) |> Enum.split_with(& &1["class"])
    List.last(of_request) || Enum.find(others, & &1["reason"])
  end

  @doc "Writes such a line as a sentence."
  @spec cause(map() | nil) :: String.t() | nil
  def cause(nil), do: nil
  def cause(line), do: [line["msg"], line["hook"], line["reason"]] |> Enum.reject(&(&1 in [nil, ""])) |> Enum.join(": ")
end
