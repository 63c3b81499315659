# What live_phoenix.test.js adds to the manual's PostAPI.
@spec create(%Scope{}, %{title: String.t()}) :: {:ok, %Post{}} | {:error, Ecto.Changeset.t()}
@expose allow: :any_authenticated, fields: [:id, :title]
def create(scope, attrs), do: Blog.create_post(scope, attrs)

# A save of a slow title waits for the test.
@spec update(%Scope{}, pos_integer(), %{title: String.t()}) :: {:ok, %Post{}} | {:error, :refused}
@expose allow: :any_authenticated, fields: [:id, :title], timeout: 60_000
def update(scope, id, attrs) do
  if attrs.title =~ "slow" do
    Process.register(self(), :slow_save)
    receive do: (:go_on -> Process.unregister(:slow_save))
  end

  if attrs.title =~ "refused", do: {:error, :refused}, else: Blog.update_post(scope, get(scope, id), attrs)
end
