# The format of Elixir files that tests/lint/skipped.txt does not name; see `make format`.
skipped = __DIR__ |> Path.join("tests/lint/skipped.txt") |> File.read!() |> String.split("\n")
sources = Path.wildcard("{erl_src,rel,tests}/**/*.{ex,exs}") -- skipped
foreign = ["tests/data/", "/deps/", "/_build/"]

# The gate's Elixir 1.14 decides. Later ones write the type of a function without arguments in a form that it undoes.
newer? = Version.match?(System.version(), ">= 1.15.0")
disputed = Enum.filter(sources, &(newer? and File.read!(&1) =~ "(() ->"))

[
  inputs: ["mix.exs", ".formatter.exs" | Enum.reject(sources -- disputed, &String.contains?(&1, foreign))],
  line_length: 120,
  locals_without_parens: [channel: :*, plug: :*, socket: :*]
]
