defmodule Beamgate.Platform do
  @moduledoc false
  # What the Mix tasks and Beamgate.Test do differently on each system.

  @spec current() :: :linux | :macos | :other
  def current do
    case :os.type() do
      {:unix, :linux} -> :linux
      {:unix, :darwin} -> :macos
      _ -> :other
    end
  end

  @doc "Returns whether a failure here may be ours, and so must not stop the rest of a project."
  @spec experimental?() :: boolean()
  def experimental?, do: current() == :macos

  @doc "Returns why the gateway cannot be built here at all, or nil."
  @spec build_obstacle() :: String.t() | nil
  def build_obstacle do
    case {current(), System.find_executable("make")} do
      {:other, _} -> "beamgate builds on Linux and macOS only. Elsewhere, use its container."
      {:linux, nil} -> "beamgate is built with make. Install the packages make and gcc."
      {:macos, nil} -> "beamgate is built with make. Run xcode-select --install."
      _ -> nil
    end
  end

  @doc "Returns why Beamgate.Test starts no gateway here with these options of `start!/1`, or nil."
  @spec test_obstacle(keyword()) :: String.t() | nil
  def test_obstacle(options) do
    case current() do
      :linux -> nil
      :macos -> if !options[:macos], do: "On macOS, beamgate runs only with macos: true in Beamgate.Test.start!/1"
      :other -> "beamgate runs on Linux and macOS only"
    end
  end

  @doc """
  Returns the flags by which the linker strips a program. Apple's has none. The names of functions stay, since nobody
  else has the symbols to resolve a crash report of this build.
  """
  @spec strip_flags() :: String.t()
  def strip_flags, do: if(current() == :macos, do: "", else: "-Wl,--strip-debug ")

  @doc "Returns the compiler's options for a NIF, whose calls into the VM stay open until it is loaded."
  @spec nif_options() :: [String.t()]
  def nif_options, do: ["-shared", "-fPIC"] ++ if(current() == :macos, do: ["-undefined", "dynamic_lookup"], else: [])
end
