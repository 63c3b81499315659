defmodule Beamgate.Test.Exclusion do
  @moduledoc false
  # Lets a project's other tests run on a machine that has no gateway (F-7352).

  @doc "Excludes the tests that need the gateway, and prints the reason."
  @spec exclude(String.t()) :: :ok
  def exclude(reason) do
    Application.put_env(:ex_unit, :exclude, Enum.uniq([:beamgate | excluded()]), persistent: true)
    IO.puts("#{reason}, so the tests with the tag :beamgate are excluded.")
  end

  @doc "Excludes those tests if the user has asked for that. Otherwise it raises, so that CI skips nothing in silence."
  @spec exclude_or_raise!(String.t()) :: :ok
  def exclude_or_raise!(problem) do
    if Beamgate.Settings.disabled?() or tag_excluded?() do
      exclude("beamgate cannot run on this machine")
    else
      Mix.raise("""
      #{String.trim(problem)}

      To run only the tests that do not need the gateway, use `mix test --exclude beamgate` or set BEAMGATE_DISABLE=1.\
      """)
    end
  end

  # After `ExUnit.start(exclude: ...)`, the configuration lacks the command line's tags until the helper has ended.
  @spec tag_excluded?() :: boolean()
  defp tag_excluded? do
    {flags, _, _} = OptionParser.parse(System.argv(), strict: [exclude: :keep])
    is_flag = Enum.any?(Keyword.values(flags), &(&1 in ["beamgate", "beamgate:true"]))
    is_flag or Enum.any?(excluded(), &(&1 in [:beamgate, {:beamgate, true}]))
  end

  @spec excluded() :: [atom() | {atom(), term()}]
  defp excluded, do: List.wrap(Application.get_env(:ex_unit, :exclude))
end
