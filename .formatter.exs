# The format of Elixir files that tests/lint/skipped.txt does not name; see `make format`.
skipped = __DIR__ |> Path.join("tests/lint/skipped.txt") |> File.read!() |> String.split("\n")
sources = Path.wildcard("{erl_src,rel,tests}/**/*.{ex,exs}") -- skipped
foreign = ["tests/data/", "/deps/", "/_build/"]

[
  inputs: ["mix.exs", ".formatter.exs" | Enum.reject(sources, &String.contains?(&1, foreign))],
  line_length: 120,
  locals_without_parens: [channel: :*, plug: :*, socket: :*]
]
