#!/bin/sh
# Puts the files of the Hex package into DIR: those that mix.exs names, the two portable programs, and their NIFs.
# Usage: package.sh DIR AMD64_FOLDER ARM64_FOLDER
set -eu
dir=$1
[ "$(uname -m)" = x86_64 ] || { echo "package: it is made on amd64" >&2 && exit 1; }
files=$(elixir -e 'Mix.start(); Code.require_file("mix.exs")
    IO.puts(Enum.join(Mix.Project.config()[:package][:files] -- ["programs"], " "))')
rm -rf "$dir"
mkdir -p "$dir/programs/exec"
# In a clone, files that git does not know stay out.
# shellcheck disable=SC2086 # a list of words
if [ -e .git ]; then git ls-files -z $files; else find $files -type f -print0; fi | xargs -0 cp --parents -t "$dir"
cp -R "$2" "$dir/programs/amd64"
cp -R "$3" "$dir/programs/arm64"
sh rel/exec_nif.sh cc "$dir/programs/exec/amd64.so"
sh rel/exec_nif.sh aarch64-linux-gnu-gcc "$dir/programs/exec/arm64.so" --sysroot="$PWD/build/arm64-root"
