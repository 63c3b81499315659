# The service of the test in docs/live.md, which exposed_project.test.js adds to this project.
defmodule Votes do
  @moduledoc false
  use Beamgate.Service, name: "votes"

  def subscribe, do: :pg.join(Votes, :votes, self())

  @spec count() :: 0
  @expose allow: :any_authenticated, live: {Votes, :subscribe}
  def count, do: 0

  @spec vote() :: :ok
  @expose allow: :any_authenticated
  def vote, do: Enum.each(:pg.get_members(Votes, :votes), &send(&1, :voted))
end
