# What the compiler says about `fields` and the records of Ecto.
defmodule SchemasTest do
  use ExUnit.Case

  @records """
  defmodule Ecto.Association.NotLoaded, do: defstruct([:__field__])

  defmodule Schemas.Sms, do: defstruct([:number])
  defmodule Schemas.Mail, do: defstruct([:address, :secret])

  defmodule Schemas.Post do
    defstruct [:via, :user, :likers, :settings, :groups, :length, :pauses, :avatar, :photo, :token]

    @type t :: %__MODULE__{
            user: Blog.Author.t() | %Ecto.Association.NotLoaded{},
            likers: [Blog.Author.t()] | %Ecto.Association.NotLoaded{},
            settings: %{String.t() => %{name: String.t()}},
            groups: %{String.t() => [%{name: String.t()}]},
            via: %Schemas.Sms{} | %Schemas.Mail{},
            photo: binary() | nil,
            token: String.t()
          }

    @types [settings: :map, length: :duration, pauses: {:array, :duration}, avatar: :binary, photo: :binary, token: :binary]
    def __schema__(:type, :via), do: {:parameterized, {PolymorphicEmbed, %{}}}
    def __schema__(:type, field), do: @types[field]
    def __schema__(_, _), do: nil
  end
  """

  setup_all do
    folder = Path.join(System.tmp_dir!(), "schemas#{System.unique_integer([:positive])}")
    File.mkdir_p!(folder)
    Code.prepend_path(folder)
    Code.put_compiler_option(:debug_info, true)
    for {module, beam} <- Code.compile_string(@records), do: File.write!(Path.join(folder, "#{module}.beam"), beam)
    on_exit(fn -> Code.delete_path(folder) && File.rm_rf!(folder) end)
  end

  # Returns what the compiler prints.
  defp compile(fields, type \\ "[Schemas.Post.t()]") do
    source = """
    defmodule Schemas.M#{System.unique_integer([:positive])} do
      use Beamgate.Service, name: "m"
      @spec f() :: #{type}
      @expose allow: :anyone, fields: #{inspect(fields)}
      def f, do: Process.get(:result)
    end
    """

    ExUnit.CaptureIO.capture_io(:stderr, fn -> Code.compile_string(source) end)
  end

  test "F-211: an association's type may have the struct of one that is not loaded" do
    assert compile(user: [:name], likers: [:name]) == ""
    assert catch_error(compile(user: [:nmae])).description =~ "names user.nmae, but %Blog.Author{}"
  end

  test "F-5201: only a column may be a map of records" do
    assert compile(settings: [:theme]) == ""
    assert catch_error(compile(groups: [:theme])).description =~ "a map of records"
  end

  test "F-5201: each struct in a column gives the listed fields that it has" do
    assert compile(via: [:number, :address]) == ""
    assert catch_error(compile(via: [:nmuber])).description =~ "names via.nmuber"

    select = fn fields, post ->
      Beamgate.Service.Runtime.Selection.result(fn -> post end, fields, fn _, _ -> :unusual end, :text, [])
    end

    [sms, mail] = [struct(Schemas.Sms, number: "1"), struct(Schemas.Mail, address: "a", secret: "s")]
    posts = for via <- [sms, mail], do: struct(Schemas.Post, via: via, user: via)
    assert select.([via: [number: nil, address: nil]], posts) == [%{via: %{number: "1"}}, %{via: %{address: "a"}}]
    assert {:"$unsendable", [:user, :address], _} = select.([user: [number: nil, address: nil]], posts)
  end

  test "F-5203: a column without JSON has a note, unless its type says that it is text" do
    # Elixir's own JSON, which counts if no library is named, can encode a duration.
    Application.put_env(:phoenix, :json_library, Jason)
    on_exit(fn -> Application.delete_env(:phoenix, :json_library) end)
    for field <- [:length, :pauses], do: assert(compile([field]) =~ "%Duration{}, which has no JSON encoder")
    for field <- [:avatar, :photo], do: assert(compile([field]) =~ "not valid UTF-8, in the field #{field}")
    assert compile([:token, length: [:hour]]) == ""
  end

  test "F-5203: Elixir's JSON does not count beside Phoenix, whose default is Jason" do
    for module <- [Phoenix, Jason, JSON.Encoder.Duration], not Code.ensure_loaded?(module) do
      Module.create(module, nil, __ENV__)
      on_exit(fn -> :code.delete(module) end)
    end

    assert compile([:length]) =~ "%Duration{}, which has no JSON encoder"
  end

  test "F-5203: a map whose keys no name can fit has a note" do
    assert compile([user: [:token]], "%{integer() => [Schemas.Post.t()]}") =~ "keys are numbers"
    assert compile([user: [:name]], "%{String.t() => [Blog.Author.t()]}") == ""
  end
end
