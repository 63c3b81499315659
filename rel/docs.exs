defmodule Beamgate.Docs do
  @moduledoc false
  # The options of `mix docs`. The pages are written for a repository's browser, but ExDoc finds a page by its base
  # name, which several share, and makes other anchors. So it gets copies with unique names and rewritten links.

  @contents "docs/README.md"
  @link ~r/\[([^\[\]]*(?:\[\][^\[\]]*)*)\]\((?!https?:)([^)\s#]*)#?([^)\s]*)\)/

  # Without a network, readers see a diagram's source.
  @diagrams """
  <script type="module">
    async function draw() {
      const sources = document.querySelectorAll("pre > code.mermaid");
      if (!sources.length) return;
      const { default: mermaid } = await import("https://cdn.jsdelivr.net/npm/mermaid@11.4.1/dist/mermaid.esm.min.mjs");
      mermaid.initialize({ startOnLoad: false, theme: document.body.classList.contains("dark") ? "dark" : "default" });
      for (const [index, source] of sources.entries())
        source.parentElement.outerHTML = (await mermaid.render(`diagram-${index}`, source.textContent)).svg;
    }
    window.addEventListener("exdoc:loaded", draw);
  </script>
  """

  @doc "Writes the copies into the build folder, and returns ExDoc's options."
  @spec options() :: keyword()
  def options do
    groups = groups()
    pages = Enum.flat_map(groups, &elem(&1, 1))
    File.rm_rf!(folder())
    File.mkdir_p!(assets())
    for page <- pages, do: File.write!(copy(page), with_new_links(page, pages))

    [
      main: "readme",
      formatters: ["html", "markdown"],
      extras: Enum.map(pages, &copy/1),
      groups_for_extras: for({title, members} <- groups, do: {title, Enum.map(members, &copy/1)}),
      assets: %{assets() => "assets"},
      # These pages name private functions of OTP and Elixir on purpose.
      skip_undefined_reference_warnings_on: &String.starts_with?(&1 || "", ["internals-", "reference-"]),
      # These functions exist only on the gateway.
      skip_code_autolink_to: &(&1 =~ ~r/^Beamgate\.[a-z]/),
      before_closing_body_tag: %{html: @diagrams}
    ]
  end

  # The sidebar follows the rows of the manual's contents.
  @spec groups() :: [{String.t(), [Path.t()]}]
  defp groups do
    start = ["README.md", "docs/concepts.md", "docs/install.md", @contents]

    rows =
      for [_, title, links] <- Regex.scan(~r/^\| (\w.*?) \| (.*) \|$/m, File.read!(@contents)) do
        {title, for([_, _, path, _] <- Regex.scan(@link, links), do: resolve(path, @contents))}
      end

    listed = start ++ Enum.flat_map(rows, &elem(&1, 1))
    others = ["SECURITY.md" | Path.wildcard("docs/**/*.md")] -- listed

    for {title, pages} <- [{"Introduction", start}] ++ rows ++ [{"Other pages", others}],
        do: {title, Enum.reject(pages, &for_maintainers?/1)}
  end

  # The specification would be a third of the sidebar, and no task of a user needs it.
  @spec for_maintainers?(Path.t()) :: boolean()
  defp for_maintainers?(page), do: page =~ "docs/internals/spec/"

  @spec with_new_links(Path.t(), [Path.t()]) :: String.t()
  defp with_new_links(page, pages) do
    Regex.replace(@link, File.read!(page), fn _, text, path, anchor ->
      target = resolve(path, page)

      cond do
        target in pages -> "[#{text}](#{name(target)}#{new_anchor(target, anchor)})"
        # The package does not have the tests.
        String.starts_with?(target, "tests/") -> text
        for_maintainers?(target) -> "#{text} (`#{target}` in the package)"
        true -> "[#{text}](#{add_asset(target)})"
      end
    end)
  end

  @spec new_anchor(Path.t(), String.t()) :: String.t()
  defp new_anchor(_page, ""), do: ""

  defp new_anchor(page, anchor) do
    titles = for [_, title] <- Regex.scan(~r/^#+ (.*)$/m, File.read!(page)), do: String.downcase(title)
    title = Enum.find(titles, &(github_anchor(&1) == anchor)) || Mix.raise("#{page} has no heading ##{anchor}")
    "#" <> (title |> String.replace(~r/\W+/u, "-") |> String.trim("-"))
  end

  @spec github_anchor(String.t()) :: String.t()
  defp github_anchor(title), do: title |> String.replace(~r/[^\w -]/, "") |> String.replace(" ", "-")

  @spec add_asset(Path.t()) :: String.t()
  defp add_asset(file) do
    File.cp!(file, Path.join(assets(), name(file)))
    "assets/#{name(file)}"
  end

  @spec resolve(String.t(), Path.t()) :: Path.t()
  defp resolve("", page), do: page
  defp resolve(path, page), do: path |> Path.expand(Path.dirname(page)) |> Path.relative_to_cwd()

  @spec name(Path.t()) :: String.t()
  defp name(@contents), do: "contents.md"
  defp name("SECURITY.md"), do: "security-policy.md"
  defp name(file), do: file |> String.replace_prefix("docs/", "") |> String.replace("/", "-") |> String.downcase()

  @spec copy(Path.t()) :: Path.t()
  defp copy(page), do: Path.join(folder(), name(page))

  @spec assets() :: Path.t()
  defp assets, do: Path.join(folder(), "assets")

  @spec folder() :: Path.t()
  defp folder, do: Path.join(Mix.Project.build_path(), "pages")
end
