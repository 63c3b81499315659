# These functions have the kinds of @doc and @spec that the gateway turns into JSON Schema, and names and texts that
# would break out of a careless generator.

defmodule DocumentedService.Account do
  @moduledoc false
  defstruct [:name, :password_hash]
  @type t :: %__MODULE__{name: String.t(), password_hash: binary}
  @type page(item) :: %{items: [item], next: pos_integer | nil}
  @type tree :: %{name: String.t(), children: [tree]}
end

defmodule DocumentedService do
  @moduledoc false
  alias DocumentedService.Account

  @doc "Finds people.\n\nThe second paragraph has ünïcode."
  @spec find(map) :: {:ok, Account.page(%{optional(:born) => Date.t(), role: :admin | :guest})} | {:error, term}
  def find(_args), do: {:ok, %{items: [%{role: :admin}], next: nil}}

  @spec account() :: {:ok, %{account: Account.t(), tree: Account.tree()}}
  def account, do: {:ok, %{account: %Account{}, tree: %{name: "root", children: []}}}

  @doc "Has a default."
  @spec counts(String.t()) :: counts when counts: %{optional(String.t()) => number}
  def counts(key \\ "a"), do: %{key => 1}

  @doc "*/ export const injected = 1; /*\n@ts-expect-error \" ` ${x} \e[2J \u2028 </script>"
  @spec odd(term) :: {:ok, :"\"; injected"}
  def odd(_value), do: {:ok, :"\"; injected"}

  def configs do
    every_type = [
      {"name", [type: :string, max_bytes: 20]},
      {"limit", [type: :num, default_value: 10]},
      {"note", [type: :string, allow_nil?: true]},
      {"active", :boolean},
      {"id", :uuid},
      {"since", :datetime},
      {"tags", [type: :list_string, max_items: 3, max_item_bytes: 5]},
      {"filter", [type: :map, required: ["city"], accept: ["city", "zip"]]},
      {"extra", [type: :any, default_value: %{"$ref" => "#/nowhere"}]}
    ]

    [
      config("find", :find, every_type, arg_orders: :map),
      config("account", :account, []),
      config("counts", :counts, []),
      config("mine", :counts, [{"user_id", :string}], check_permission: {:arg, "user_id"}),
      config("hooked", :counts, [], after_execute: {TestService, :after_hook}),
      config("off", :counts, [], disabled: true),
      config("a/b@c \"{x}\" */ é", :odd, [{"\"; é\u2028*/", :string}])
    ]
  end

  defp config(name, function, args, more \\ []) do
    TestService.Supporter.fun(name, function, args, [service: "docs", mfa: {__MODULE__, function, []}] ++ more)
  end
end
