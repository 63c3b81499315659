defmodule Guide.TableLive do
  @moduledoc """
  Two controls for a live result. Both have a table with the cells and actions that `mix phx.gen.live` gives a row. At a
  change, `reload` lists all posts again, as the generated page does, and `insert` sends only the changed row.
  """
  use Phoenix.LiveView

  alias Guide.Blog
  alias Phoenix.LiveView.JS

  @impl true
  def mount(%{"way" => way}, %{"user_token" => token}, socket) do
    scope = Guide.Scope.for_token(token)
    if connected?(socket), do: Blog.subscribe_posts(scope)
    {:ok, socket |> assign(current_scope: scope, way: way) |> stream(:posts, Blog.list_posts(scope))}
  end

  @impl true
  def handle_info({:updated, post}, %{assigns: %{way: "insert"}} = socket),
    do: {:noreply, stream_insert(socket, :posts, post)}

  def handle_info({:updated, _}, socket),
    do: {:noreply, stream(socket, :posts, Blog.list_posts(socket.assigns.current_scope), reset: true)}

  @impl true
  def render(assigns) do
    ~H"""
    <table>
      <tbody id="posts" phx-update="stream">
        <tr :for={{id, post} <- @streams.posts} id={id}>
          <td :for={cell <- [post.title, post.publish_at]} phx-click={JS.navigate("/posts/#{post.id}")}>{cell}</td>
          <td>
            <.link navigate={"/posts/#{post.id}"}>Show</.link>
            <.link navigate={"/posts/#{post.id}/edit"}>Edit</.link>
            <.link phx-click={JS.push("delete", value: %{id: post.id}) |> JS.hide(to: "##{id}")}>Delete</.link>
          </td>
        </tr>
      </tbody>
    </table>
    """
  end
end
