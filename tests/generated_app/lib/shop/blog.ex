defmodule Shop.Blog do
  alias Shop.Accounts.Scope

  def author(%Scope{} = scope), do: scope.user.email
end
