defmodule Beamgate.Service do
  @moduledoc """
  Offers the functions of a module that are marked with `@expose`.

      defmodule MyApp.Users do
        use Beamgate.Service, name: "users"

        @doc "Deletes a user."
        @spec delete(pos_integer, :spam | :request) :: {:ok, User.t()} | {:error, :not_found}
        @expose allow: {:role, ["admin"]}
        def delete(id, reason \\\\ :request), do: ...
      end

  The module becomes a supporter: its `get_config/0` returns an ordinary FunConfig for each such function. The mfa is a
  generated function, here `exposed_delete/2`, which turns the client's JSON into what the `@spec` says. With
  `runtime: false` on the dependency, each such module compiles its own copy of that code, which is slower.
  A release must keep the specs, by `strip_beams: [keep: ["Docs", "Dbgi"]]`.

  ## Options of `use`

    * `:name` - the service's name. Required.
    * `:include` - further supporters of this service: modules with `get_config/0`, or `{module, function, args}`.
    * `:scope` - the struct that stands for the caller, and the function that builds it from a `t:caller/0` for each
      call: `{Scope, :for_caller}`, or `{Scope, {module, function}}`. An argument of the type `%Scope{}` or `Scope.t()`
      gets it, and does not exist for clients. Any other result refuses the call as `unauthenticated`, except that
      `allow: :anyone` lets `nil` through. A stream builds its scope again every five minutes, and ends without one.
    * `:scope_args` - arguments that each function gains for the scope, with their types: `[org: String.t()]`. The
      scope's function then gets them as a map after the caller, and refuses a stranger by `{:error, :not_found}` or
      `{:error, :permission_denied}`.

  ## Options of `@expose`

    * `:allow` - who may call: `:anyone`, `:any_authenticated`, `{:role, roles}`, `{:arg, name}` for the user whose id
      is in that argument, `{:callback, {module, function, args}}`, or `:nobody`. Required. The callback's `request.args`
      has the values that the function gets, with defaults and atoms. A call with a wrong argument is refused before that.
    * `:fields` - what clients get of each map or struct in the result, as in `[:id, :title, author: [:name]]`. It
      replaces the record's encoder, and does not apply to errors.
    * `:live` - the function that subscribes to changes of the result: `{module, function}`, or
      `{module, function, [:id]}` with names of arguments. It gets the scope or caller, if this function takes one, and
      then those arguments. Clients can then follow the result by `live()`.
    * `:request_type` - the name that clients use, in place of the function's.
    * `:max_bytes` - the size of string arguments, as in `[body: 100_000]`, in place of `requests.string_max_bytes`.

  ## Options of both

  These are the FunConfig's fields of the same name, and a function's own win: `:nodes`, `:choose_node_mode`, `:timeout`,
  `:response_type`, `:version`, `:disabled`, `:retry`, `:before_execute`, `:after_execute`, `:result_encoder` and
  `:hook_timeout`.

  ## Callers and streams

  An argument of the type `t:caller/0` gets the caller, and does not exist for clients. A function that returns
  `Enumerable.t(item)` or `{:ok, Enumerable.t(item)}` is a stream. A `:result_encoder` in its own `@expose` gets each
  item. The module's does not, so a stream of such a module must state one, or `nil`.
  """

  alias Beamgate.Service.{Definition, Generator, Notes, Options}
  alias Beamgate.Service.Runtime.Supporter

  @typedoc """
  Who calls, as the gateway has authenticated it. `session` is there if authentication has given one.
  `caller.session.()` returns its token, which is a secret: a function does not show it when the caller is printed.
  The other optional keys need `requests.request_info` or `requests.claims` in the gateway's configuration.
  """
  @type caller :: %{
          required(:user_id) => String.t() | nil,
          optional(:session) => (() -> binary()),
          optional(:roles) => [String.t()],
          optional(:assigns) => map(),
          optional(:claims) => map(),
          optional(:ip_address) => String.t() | nil
        }

  @doc false
  @spec __using__(Macro.t()) :: Macro.t()
  defmacro __using__(options) do
    quote do
      Module.register_attribute(__MODULE__, :expose, accumulate: true)
      Module.register_attribute(__MODULE__, :beamgate_clauses, accumulate: true)
      @beamgate_service Options.of_module!(unquote(Options.with_quoted_types(options)), __ENV__)
      @on_definition Beamgate.Service
      @before_compile Beamgate.Service
      @after_compile Beamgate.Service
      @after_verify Beamgate.Service
    end
  end

  @doc false
  @spec __on_definition__(Macro.Env.t(), atom(), atom(), [Macro.t()], [Macro.t()], keyword() | nil) :: :ok
  def __on_definition__(env, kind, name, parameters, _guards, body) do
    marks = Module.delete_attribute(env.module, :expose)
    Module.put_attribute(env.module, :beamgate_clauses, Definition.clause(env, kind, name, parameters, body, marks))
  end

  @doc false
  @spec __before_compile__(Macro.Env.t()) :: Macro.t()
  defmacro __before_compile__(env) do
    service = Module.get_attribute(env.module, :beamgate_service)
    clauses = env.module |> Module.get_attribute(:beamgate_clauses) |> Enum.reverse()
    Generator.generate(env, service, Definition.all!(env, service, clauses))
  end

  @doc false
  @spec __after_compile__(Macro.Env.t(), binary()) :: :ok
  def __after_compile__(env, beam) do
    description = Module.get_attribute(env.module, :beamgate_description)
    check_included!(description, env)
    Definition.check_aliases!(description, beam)

    # What depends on an absent file is left to the next step, when even this module's file may be unwritten.
    case Supporter.read_rules(env.module, description, beam) do
      {:error, %{kind: :unsupported} = problem} -> Options.fail!(problem, problem.text)
      _ -> :persistent_term.put({__MODULE__, env.module}, beam)
    end
  end

  # Newer versions of Elixir have written all files by now, so the types of the project's other modules are known too.
  # An exception would end the process that has started the compiler, which may be Phoenix's code reloader.
  @doc false
  @spec __after_verify__(module()) :: :ok
  def __after_verify__(module) do
    description = module.__exposed__(:description)
    # A module is also verified when only one that it uses has been compiled.
    beam = :persistent_term.get({__MODULE__, module}, nil)
    :persistent_term.erase({__MODULE__, module})
    if beam, do: print_notes(module, description, beam)
    problems = if beam, do: Supporter.selection_problems(module, description, beam), else: []

    case List.first(problems) || Supporter.exposed_configs(module) do
      {:error, %{kind: :unsupported} = problem} ->
        place = [file: String.to_charlist(problem.file), line: problem.line]
        IO.warn("the service offers nothing: #{problem.text}", [{module, :get_config, 0, place}])

      _ ->
        :ok
    end
  end

  # A note is no warning: a loose @spec can make it wrong, and --warnings-as-errors would then stop a sound project.
  @spec print_notes(module(), map(), binary()) :: :ok
  defp print_notes(module, description, beam) do
    Enum.each(Notes.all(module, beam, description.functions), fn {line, text} ->
      IO.puts(:stderr, "note: #{text}\n  #{description.file}:#{line}: #{inspect(module)}\n")
    end)
  end

  @spec check_included!(map(), Macro.Env.t()) :: :ok
  defp check_included!(description, env) do
    included =
      for module <- Enum.uniq(description.include),
          is_atom(module) and module != env.module and Code.ensure_compiled(module) == {:module, module},
          function_exported?(module, :__exposed__, 1),
          do: module.__exposed__(:description)

    Definition.check_names!(
      for one <- included ++ [description], exposed <- one.functions, do: Map.put(exposed, :file, one.file)
    )
  end
end
