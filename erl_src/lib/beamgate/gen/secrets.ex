defmodule Beamgate.Gen.Secrets do
  @moduledoc false
  # Finds the fields that an Ecto schema hides, or that are named like a secret (F-5651).

  # The short words count only whole, since others contain them.
  @secret_name ~S"password|passphrase|passcode|secret|token|credential|(api|private)_?key|(recovery|backup)_code" <>
                 ~S"|_keys?\z|(\A|_)(salt|otp|totp|encrypted)(_|\z)"

  @doc "Returns those of the fields that clients must not read, in groups with a reason. A field is in one group."
  @spec find(module(), [atom()]) :: [{[atom()], reason :: String.t()}]
  def find(schema, fields) do
    declared = [
      {schema.__schema__(:redact_fields), "of redact: true"},
      {fields -- schema.__schema__(:query_fields), "of load_in_query: false"}
    ]

    named = {Enum.filter(fields, &secret_name?(schema, &1)), "the name suggests a secret"}

    {groups, _public} =
      Enum.map_reduce(declared ++ omitted(schema, fields) ++ [named], fields, fn {hidden, reason}, rest ->
        {found, rest} = Enum.split_with(rest, &(&1 in hidden))
        {{found, reason}, rest}
      end)

    groups
  end

  @doc "Tells whether the field is named like a hash, which the application computes."
  @spec hash?(atom()) :: boolean()
  def hash?(field), do: "#{field}" =~ ~r/(\A|_)hash\z|_digest\z|\Ahashed_|crypted_password/

  # A count of tokens, or the time of a new password, is no secret.
  @spec secret_name?(module(), atom()) :: boolean()
  defp secret_name?(schema, field) do
    is_count_or_flag = schema.__schema__(:type, field) in [:integer, :float, :boolean]
    is_time = String.ends_with?("#{field}", "_at")
    hash?(field) or ("#{field}" =~ ~r/#{@secret_name}/ and not is_count_or_flag and not is_time)
  end

  # A derived list is gone after compilation, so each protocol is given a record whose values are the fields' names.
  @spec omitted(module(), [atom()]) :: [{[atom()], String.t()}]
  defp omitted(schema, fields) do
    record = struct(schema, for({field, _} <- Map.from_struct(schema.__struct__()), do: {field, "<#{field}>"}))

    for {protocol, library} <- [{Inspect, Kernel}, {Jason.Encoder, Jason}, {JSON.Encoder, JSON}],
        Code.ensure_loaded?(protocol) and protocol.impl_for(record) == Module.concat(protocol, schema) do
      case show(library, record) do
        {:ok, text} -> {Enum.reject(fields, &(text =~ "<#{&1}>")), "the schema's #{inspect(protocol)} omits the value"}
        :error -> {fields, "the schema's #{inspect(protocol)} may omit the value. Add public fields to @fields"}
      end
    end
  end

  # An implementation that was written by hand may need real values.
  @spec show(module(), struct()) :: {:ok, String.t()} | :error
  defp show(library, record) do
    {:ok, if(library == Kernel, do: inspect(record, limit: :infinity, safe: false), else: library.encode!(record))}
  rescue
    _ -> :error
  end
end
