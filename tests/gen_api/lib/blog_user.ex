# The struct of `make bench ONLY=records`. The Elixir gateway encodes it, so it needs the module, as the service does.
defmodule Blog.User do
  @moduledoc false
  @derive Nestru.Encoder
  defstruct [:id, :name, :email]
end
