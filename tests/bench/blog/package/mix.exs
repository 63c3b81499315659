# The part of the package that the blog uses. The whole package would build the program once more.
defmodule Blog.Package.MixProject do
  use Mix.Project

  @sources Path.expand("../../../../erl_src/lib/beamgate", __DIR__)

  def project do
    paths = for name <- ~w(service.ex service files.ex files), do: Path.join(@sources, name)
    [app: :beamgate, version: "1.0.0", elixirc_paths: paths]
  end

  def application, do: [extra_applications: [:crypto, :logger]]
end
