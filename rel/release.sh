#!/bin/sh
# All files of a release, in DIR: the sources (of the last commit, or of an unpacked archive), the Debian package PACKAGE, what is in it, and checksums.
# Usage: release.sh VERSION PACKAGE DIR
set -eu
version=$1 package=$2 dir=$3
if [ -e .git ] && [ -n "$(git status --porcelain --untracked-files=no)" ]; then
    echo "release: uncommitted changes would be in the package only" >&2
    exit 1
fi
rm -rf "$dir" && mkdir -p "$dir"
if [ -e .git ]; then
    git archive --prefix="beamgate-$version/" --output="$dir/beamgate-$version.tar.gz" HEAD
else
    find . \( -name build -o -name _build -o -name node_modules \) -prune -o ! -type d -printf '%P\n' | LC_ALL=C sort |
        tar -czf "$dir/beamgate-$version.tar.gz" --owner=0 --group=0 --transform "s|^|beamgate-$version/|S" -T -
fi
cp "$package" "$dir/"
dpkg-deb --extract "$package" "$dir/tree"
sh rel/sbom.sh "$version" "$dir/tree/usr/bin/beamgate" >"$dir/beamgate-$version.cdx.json"
rm -r "$dir/tree"
cd "$dir" && sha256sum -- * >SHA256SUMS && cat SHA256SUMS
