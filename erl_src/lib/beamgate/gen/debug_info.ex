defmodule Beamgate.Gen.DebugInfo do
  @moduledoc false
  # Reads the functions of a compiled module. In this form, macros, imports, aliases and attributes are expanded.

  @type clause :: {meta :: keyword(), parameters :: [Macro.t()], guards :: [Macro.t()], body :: Macro.t()}
  @type definition :: {{atom(), arity()}, kind :: atom(), meta :: keyword(), [clause()]}
  @type variable :: {name :: atom(), version :: integer() | nil}

  @doc "Returns the module's public and private functions, or none if it was compiled without debug info."
  @spec definitions(module()) :: [definition()]
  def definitions(module) do
    with {_, beam, _} <- :code.get_object_code(module),
         {:ok, {_, [debug_info: {:debug_info_v1, backend, data}]}} <- :beam_lib.chunks(beam, [:debug_info]),
         {:ok, %{definitions: definitions}} <- backend.debug_info(:elixir_v1, module, data, []) do
      definitions
    else
      _ -> []
    end
  end

  @doc "Tells whether what looks like a local call is a special form or an operator."
  @spec syntax?(atom(), arity()) :: boolean()
  def syntax?(name, arity), do: Macro.special_form?(name, arity) or Macro.operator?(name, arity) or name in [:., :->]

  @doc "Returns the function that a `super` calls. A function with defaults calls its longest form in this way."
  @spec super_name(keyword(), caller :: atom()) :: atom()
  def super_name(meta, caller), do: elem(Keyword.get(meta, :super, {:def, caller}), 1)

  @doc "Returns the variables in a piece of code. A name that is bound again gets another version."
  @spec variables(Macro.t()) :: [variable()]
  def variables(code),
    do: for({name, meta, context} when is_atom(context) <- Macro.prewalker(code), do: {name, meta[:version]})

  @doc "Tells whether the code has one of these variables."
  @spec mentions?(Macro.t(), [variable()]) :: boolean()
  def mentions?(code, variables), do: Enum.any?(variables(code), &(&1 in variables))

  @doc "Returns the parameter's variables, and those that the expressions assign from them, as a query or a record is."
  @spec derived(Macro.t(), [Macro.t()]) :: [variable()]
  def derived(parameter, expressions) do
    for {operator, _, [pattern, value]} when operator in [:=, :<-] <- expressions, reduce: variables(parameter) do
      found -> if mentions?(value, found), do: variables(pattern) ++ found, else: found
    end
  end
end
