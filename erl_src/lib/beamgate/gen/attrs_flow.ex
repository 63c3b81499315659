defmodule Beamgate.Gen.AttrsFlow do
  @moduledoc false
  # Follows the `attrs` of a context's function through the compiled code, without running any of it (F-7301).
  #
  # The walk computes a rough value for each expression. `attrs` may be bound to a variable, passed to a function of the
  # application, and cast with a constant list. Any other use makes the function unclear.

  alias Beamgate.Gen.{Casts, DebugInfo, EctoCalls, Reachable}

  @max_depth 12

  @enforce_keys [:schema, :folders]
  defstruct @enforce_keys ++ [stack: [], variables: %{}, casts: %Casts{}]

  @typedoc """
  `:record` is the schema's struct, or something made from it, such as its changeset. `:one_of` has the atoms, or lists
  of atoms, that an expression can be. `:pairs` is a keyword list or a map with atom keys. `:optional` is unknown, but
  the code shows that it may be nil.
  """
  @type value ::
          :attrs
          | :record
          | :other_struct
          | {:one_of, [atom() | [atom()]]}
          | {:pairs, keyword(value())}
          | :optional
          | :unknown

  # `folders` hold the application's compiled modules. `stack` begins with the function that is being walked.
  @typep walk :: %__MODULE__{schema: module(), folders: [Path.t()], stack: [mfa()], variables: map(), casts: Casts.t()}
  @typep result :: {value(), walk()}

  @doc "Returns what the function does with the argument that is `:attrs`."
  @spec follow(module(), atom(), [value()], schema :: module()) :: Casts.t()
  def follow(module, name, arguments, schema) do
    walk = %__MODULE__{schema: schema, folders: [folder(module), folder(schema)]}
    {_, %{casts: casts}} = enter({module, name}, arguments, walk)
    function = {module, name, length(arguments)}
    searches? = &(own?(&1, walk) and not EctoCalls.repo?(&1))
    reader = Reachable.params_reader(function, searches?)
    replacer = Reachable.replacer(function, searches?)
    casts = if replacer, do: Casts.replace(casts, "#{label(replacer)} replaces an association or an embed"), else: casts

    cond do
      reader -> Casts.give_up(casts, "#{label(reader)} reads the changeset's params")
      Casts.ever(casts) ++ casts.nested == [] -> Casts.give_up(casts, "#{label(function)} casts no field")
      true -> casts
    end
  end

  @doc "Tells whether the code shows that a value may be nil."
  @spec optional?(value()) :: boolean()
  def optional?({:one_of, constants}), do: nil in constants
  def optional?(value), do: value == :optional

  ## Expressions

  @spec eval(Macro.t(), walk()) :: result()
  defp eval({name, meta, context}, walk) when is_atom(context),
    do: {Map.get(walk.variables, {name, meta[:version]}, :unknown), walk}

  defp eval({:__block__, _, expressions}, walk) do
    {values, walk} = eval_all(expressions, walk)
    {List.last(values, :unknown), walk}
  end

  defp eval({operator, _, [pattern, expression]}, walk) when operator in [:=, :<-] do
    {value, walk} = eval(expression, walk)
    {value, bind(pattern, value, walk)}
  end

  defp eval({:case, _, [subject, [do: clauses]]}, walk) do
    {value, walk} = eval(subject, walk)
    branch(clauses, [value], walk)
  end

  defp eval({:cond, _, [[do: clauses]]}, walk),
    do: join(for({:->, _, [[condition], body]} <- clauses, do: eval(body, consume(condition, walk))), walk)

  defp eval({:with, _, parts}, walk) do
    {steps, [blocks]} = Enum.split(parts, -1)
    {values, walk} = eval_all(steps, walk)
    unmatched = made_from(values)
    otherwise = if blocks[:else], do: branch(blocks[:else], [unmatched], walk), else: {unmatched, walk}
    join([eval(blocks[:do], walk), otherwise], walk)
  end

  # These are the clauses of a `fn`, `rescue` or `receive`, whose arguments are not known.
  defp eval([{:->, _, _} | _] = clauses, walk), do: branch(clauses, [], walk)

  # A closure or a comprehension may never run.
  defp eval({:fn, _, clauses}, walk), do: join([compound([clauses], walk), {:unknown, walk}], walk)
  defp eval({:for, _, parts}, walk), do: join([compound(parts, walk), {:unknown, walk}], walk)

  # then/2 expands to this.
  defp eval({{:., _, [{:fn, _, clauses}]}, _, arguments}, walk) do
    {values, walk} = eval_all(arguments, walk)
    branch(clauses, values, walk)
  end

  defp eval({:%, _, [schema, {:%{}, _, [{:|, _, _}]} = update]}, %{schema: schema} = walk), do: eval(update, walk)

  defp eval({:%, _, [schema, {:%{}, _, fields}]}, %{schema: schema} = walk) do
    {value, walk} = eval(Enum.reject(fields, &default?(schema, &1)), walk)
    library({Kernel, :struct}, [:record, value], walk)
  end

  defp eval({:%, _, [other, fields]}, walk) when other != Ecto.Changeset, do: {:other_struct, consume(fields, walk)}

  defp eval({:%{}, _, [{:|, _, [map, fields]}]}, walk) do
    {values, walk} = eval_parts([map, fields], walk)
    library({Kernel, :struct}, values, walk)
  end

  defp eval({:%{}, _, fields}, walk), do: eval(fields, walk)

  defp eval({{:., _, [module, name]}, _, arguments}, walk) when is_atom(module),
    do: call({module, name}, arguments, walk)

  defp eval({{:., _, [map, _field]}, _, []}, walk), do: {:unknown, consume(map, walk)}

  defp eval({:super, meta, arguments}, %{stack: [{module, name, _} | _]} = walk),
    do: call({module, DebugInfo.super_name(meta, name)}, arguments, walk)

  defp eval({name, _, arguments}, %{stack: [{module, _, _} | _]} = walk) when is_atom(name) do
    if DebugInfo.syntax?(name, length(arguments)),
      do: compound(arguments, walk),
      else: call({module, name}, arguments, walk)
  end

  defp eval({function, _, arguments}, walk), do: call({:erlang, :apply}, [function, arguments], walk)
  defp eval({left, right}, walk), do: compound([left, right], walk)
  defp eval(atom, walk) when is_atom(atom), do: {{:one_of, [atom]}, walk}
  defp eval(list, walk) when is_list(list), do: list(list, walk)
  defp eval(_number_or_string, walk), do: {:unknown, walk}

  # The compiler adds each field that `%Post{}` does not name, such as an association that is not loaded.
  @spec default?(module(), {atom(), Macro.t()}) :: boolean()
  defp default?(schema, {field, code}),
    do: Macro.quoted_literal?(code) and elem(Code.eval_quoted(code), 0) == Map.get(schema.__struct__(), field)

  @spec list([Macro.t()], walk()) :: result()
  defp list(items, walk) do
    cond do
      Enum.all?(items, &is_atom/1) ->
        {{:one_of, [items]}, walk}

      Keyword.keyword?(items) ->
        {values, walk} = eval_parts(Keyword.values(items), walk)
        {{:pairs, Enum.zip(Keyword.keys(items), values)}, walk}

      match?([{:|, _, _}], Enum.drop_while(items, &is_atom/1)) ->
        {atoms, [{:|, _, [head, tail]}]} = Enum.split(items, -1)
        call({:erlang, :++}, [atoms ++ [head], tail], walk)

      true ->
        compound(items, walk)
    end
  end

  @spec eval_all([Macro.t()], walk()) :: {[value()], walk()}
  defp eval_all(expressions, walk), do: Enum.map_reduce(expressions, walk, &eval/2)

  # The walk cannot follow `attrs` once they are a part of something else.
  @spec eval_parts([Macro.t()], walk()) :: {[value()], walk()}
  defp eval_parts(parts, walk) do
    {values, walk} = eval_all(parts, walk)
    {values, if(:attrs in values, do: give_up(walk, "uses attrs outside of cast"), else: walk)}
  end

  @spec compound([Macro.t()], walk()) :: result()
  defp compound(parts, walk) do
    {values, walk} = eval_parts(parts, walk)
    {made_from(values), walk}
  end

  @spec consume(Macro.t(), walk()) :: walk()
  defp consume(expression, walk), do: elem(eval_parts([expression], walk), 1)

  @spec made_from([value()]) :: value()
  defp made_from(values), do: if(:record in values, do: :record, else: :unknown)

  ## Clauses

  # Walks each clause that these arguments may match.
  @spec branch([Macro.t()], [value()], walk()) :: result()
  defp branch(clauses, arguments, walk) do
    results =
      for {:->, _, [head, body]} <- clauses,
          {patterns, guard} = split_guard(head),
          matches = Enum.zip(patterns, Stream.concat(arguments, Stream.cycle([:unknown]))),
          Enum.all?(matches, &may_match?/1) do
        bound = Enum.reduce(matches, walk, fn {pattern, value}, walk -> bind(pattern, value, walk) end)
        eval(body, consume(guard, bound))
      end

    join(results, walk)
  end

  @spec split_guard([Macro.t()]) :: {patterns :: [Macro.t()], guard :: Macro.t()}
  defp split_guard([{:when, _, parts}]), do: Enum.split(parts, -1)
  defp split_guard(patterns), do: {patterns, []}

  # In `changeset(post, attrs, :create)`, the atom chooses the clause.
  @spec may_match?({Macro.t(), value()}) :: boolean()
  defp may_match?({atom, {:one_of, constants}}) when is_atom(atom), do: atom in constants
  defp may_match?(_), do: true

  @spec join([result()], walk()) :: result()
  defp join([], walk), do: {:unknown, walk}

  defp join(results, walk) do
    walk = %{walk | casts: Casts.either(for {_, branch} <- results, do: branch.casts)}
    values = for {value, _} <- results, uniq: true, do: value

    cond do
      match?([_], values) -> {hd(values), walk}
      :attrs in values -> {:unknown, give_up(walk, "replaces attrs in some cases")}
      Enum.all?(values, &match?({:one_of, _}, &1)) -> {{:one_of, Enum.flat_map(values, &elem(&1, 1))}, walk}
      :record not in values and Enum.any?(values, &optional?/1) -> {:optional, walk}
      true -> {made_from(values), walk}
    end
  end

  @spec bind(Macro.t(), value(), walk()) :: walk()
  defp bind({name, meta, context}, value, walk) when is_atom(context),
    do: put_in(walk.variables[{name, meta[:version]}], value)

  defp bind({:=, _, [left, right]}, value, walk), do: bind(left, value, bind(right, value, walk))
  defp bind({:when, _, [pattern, guard]}, value, walk), do: consume(guard, bind(pattern, value, walk))
  defp bind({:%{}, _, []}, _value, walk), do: walk
  defp bind(_pattern, :attrs, walk), do: give_up(walk, "matches attrs against a pattern")

  defp bind(pattern, value, walk) do
    new = Map.new(DebugInfo.variables(pattern), &{&1, made_from([value])})
    %{walk | variables: Map.merge(new, walk.variables)}
  end

  ## Calls

  @spec call({module(), atom()}, [Macro.t()], walk()) :: result()
  defp call({module, name} = function, arguments, walk) do
    {values, walk} = eval_all(arguments, walk)
    # Such a function may build the struct, or return the list of fields.
    is_helper = module in [walk.schema, elem(hd(walk.stack), 0)]
    matters = :attrs in values or :record in values or is_helper
    is_too_deep = {module, name, length(values)} in walk.stack or length(walk.stack) >= @max_depth

    cond do
      # What the code does with the stored record has no bearing on the changeset.
      EctoCalls.repo?(module) -> put_elem(library(function, values, walk), 0, :unknown)
      matters and own?(module, walk) and not is_too_deep -> enter(function, values, walk)
      true -> library(function, values, walk)
    end
  end

  @spec enter({module(), atom()}, [value()], walk()) :: result()
  defp enter({module, name}, arguments, walk) do
    inner = %{walk | stack: [{module, name, length(arguments)} | walk.stack], variables: %{}}

    {value, %{casts: casts}} =
      case List.keyfind(DebugInfo.definitions(module), {name, length(arguments)}, 0) do
        {_, _, _, clauses} -> branch(Enum.map(clauses, &as_arrow/1), arguments, inner)
        nil -> without_code(arguments, inner)
      end

    {value, %{walk | casts: casts}}
  end

  @spec without_code([value()], walk()) :: result()
  defp without_code(arguments, walk) do
    walk = if :attrs in arguments, do: give_up(walk, "is undefined or has no debug info"), else: walk
    {made_from(arguments), walk}
  end

  @spec as_arrow(DebugInfo.clause()) :: Macro.t()
  defp as_arrow({_, patterns, guards, body}), do: {:->, [], [[{:when, [], patterns ++ [guards]}], body]}

  # Takes a call whose code the walk does not enter.
  @spec library({module(), atom()}, [value()], walk()) :: result()
  defp library({Ecto.Changeset, :cast}, [data, :attrs, fields | _], walk) do
    lists = lists(fields)
    # A virtual field exists only for other code to read. That code may take its absence for "remove all".
    virtual = Enum.uniq(Enum.concat(lists)) -- walk.schema.__schema__(:fields)
    walk = if lists == [], do: walk, else: %{walk | casts: Casts.cast(walk.casts, lists)}

    cond do
      data == :other_struct -> {:other_struct, give_up(walk, "casts attrs into another struct")}
      lists == [] -> {:record, give_up(walk, "computes the list of fields to cast")}
      virtual != [] -> {:record, give_up(walk, "casts #{Enum.join(virtual, ", ")}, which the table does not store")}
      true -> {:record, walk}
    end
  end

  defp library({:erlang, :apply}, arguments, walk) do
    reason = "passes the record to a function that is chosen at run time"
    {:unknown, if(List.last(arguments) == :record, do: give_up(walk, reason), else: walk)}
  end

  defp library({:erlang, :is_map}, [:attrs], walk), do: {:unknown, walk}

  defp library({:erlang, operator}, [{:one_of, _} = left, {:one_of, _} = right], walk) when operator in [:++, :--] do
    results = for one <- lists(left), other <- lists(right), do: apply(:erlang, operator, [one, other])
    {if(results == [], do: :unknown, else: {:one_of, results}), walk}
  end

  defp library(function, arguments, walk) do
    if :attrs in arguments do
      {made_from(arguments), give_up(walk, describe_use(function, length(arguments)))}
    else
      {returned(function, arguments), %{walk | casts: EctoCalls.record(walk.casts, function, arguments, walk.schema)}}
    end
  end

  @spec returned({module(), atom()}, [value()]) :: value()
  defp returned({Ecto, :build_assoc}, _arguments), do: :record
  defp returned({module, :get}, [from, _key]) when module in [Access, Keyword, Map] and from != :record, do: :optional
  defp returned(_function, arguments), do: made_from(arguments)

  # Returns the lists that a value can be, or none if it can be anything else.
  @spec lists(value()) :: [[atom()]]
  defp lists({:one_of, constants}), do: if(Enum.all?(constants, &is_list/1), do: constants, else: [])
  defp lists(_), do: []

  # The compiler has replaced some calls with Erlang's, whose names the developer would not find in the source.
  @spec describe_use({module(), atom()}, arity()) :: String.t()
  defp describe_use({Access, :get}, _), do: "reads a key of attrs"
  defp describe_use({module, _}, _) when module in [:maps, :erlang], do: "reads or changes attrs"
  defp describe_use({module, name}, arity), do: "passes attrs to #{Exception.format_mfa(module, name, arity)}"

  @spec give_up(walk(), String.t()) :: walk()
  defp give_up(walk, what), do: %{walk | casts: Casts.give_up(walk.casts, "#{label(hd(walk.stack))} #{what}")}

  @spec label(mfa()) :: String.t()
  defp label({module, name, arity}), do: Exception.format_mfa(module, name, arity)

  @spec own?(module(), walk()) :: boolean()
  defp own?(module, walk), do: module not in [Ecto, Ecto.Changeset] and folder(module) in walk.folders

  @spec folder(module()) :: Path.t() | nil
  defp folder(module) do
    case :code.get_object_code(module) do
      {_, _, file} -> Path.dirname(file)
      :error -> nil
    end
  end
end
