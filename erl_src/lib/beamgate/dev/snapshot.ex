defmodule Beamgate.Dev.Snapshot do
  @moduledoc false
  # Finds the files that have changed in some folders. Development does so for each call, so it reads as few as it can.

  @typedoc """
  `stamps` has each file's time and size. A time has whole seconds, so a file that has just been written can change
  again without a new stamp. `recent` has the checksums of such files.
  """
  @type t :: %{stamps: %{Path.t() => {modified_s :: integer(), size :: integer()}}, recent: %{Path.t() => binary()}}

  @doc "Notes the files with these extensions, in these folders and below. Like Mix, it skips hidden files."
  @spec take([Path.t()], [String.t()]) :: t()
  def take(folders, extensions) do
    # The clock that dates files lags a little.
    since_s = System.os_time(:second) - 1
    stamps = Map.new(Enum.flat_map(folders, &stamps(&1, extensions)))
    recent = for {file, {modified_s, _}} <- stamps, modified_s >= since_s, into: %{}, do: {file, checksum(file)}
    %{stamps: stamps, recent: recent}
  end

  @doc "Returns the files that have been added, changed or deleted between two snapshots."
  @spec changes(t(), t()) :: [Path.t()]
  def changes(old, new) do
    rewritten = for {file, checksum} <- old.recent, (new.recent[file] || checksum(file)) != checksum, do: file

    restamped = for {file, _} <- Map.merge(old.stamps, new.stamps), old.stamps[file] != new.stamps[file], do: file

    Enum.uniq(restamped ++ rewritten)
  end

  # Path.wildcard/1 would more than double the time, since it also tries to list each file.
  @spec stamps(Path.t(), [String.t()]) :: [{Path.t(), {integer(), integer()}}]
  defp stamps(path, extensions) do
    case with({:ok, info} <- :file.read_file_info(path, [:raw, time: :posix]), do: File.Stat.from_record(info)) do
      %{type: :directory} ->
        for {:ok, names} <- [File.ls(path)],
            name <- names,
            not String.starts_with?(name, "."),
            stamp <- stamps(path <> "/" <> name, extensions),
            do: stamp

      %{mtime: modified_s, size: size} ->
        if Enum.any?(extensions, &String.ends_with?(path, &1)), do: [{path, {modified_s, size}}], else: []

      {:error, _} ->
        []
    end
  end

  @spec checksum(Path.t()) :: binary()
  defp checksum(file), do: with({:ok, bytes} <- File.read(file), do: :erlang.md5(bytes), else: (_ -> ""))
end
