# The format of Elixir files that tests/lint/skipped.txt does not name; see `make format`.
[line_length: 120, locals_without_parens: [channel: :*, plug: :*, socket: :*]]
