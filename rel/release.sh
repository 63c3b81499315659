#!/bin/sh
# Makes all files of a release in build/release: the sources (of the last commit, or of an unpacked archive), the Debian
# package and its SBOM, the Hex package, an archive of each portable program, all their symbols, and checksums.
# Usage: release.sh VERSION DEBIAN_PACKAGE BUILD_FOLDER
set -eu
version=$1 deb=$2 build=$3
dir=$PWD/build/release
refuse() { echo "release: $1" >&2 && exit 1; }

if [ -e .git ] && [ -n "$(git status --porcelain --untracked-files=no)" ]; then
    refuse "uncommitted changes would be in the programs, but not in the sources"
fi
# A later system would raise the glibc that the programs need, and a later OTP writes code that OTP 25 cannot load.
[ "$(. /etc/os-release && echo "$ID $VERSION_ID")" = "debian 12" ] || refuse "it is made on Debian 12; elsewhere, make deb"
case $(command -v erl) in
/usr/bin/erl | /bin/erl) ;;
*) refuse "it is made with Debian's Erlang; put /usr/bin first on the PATH" ;;
esac
mix help hex.build >/dev/null 2>&1 || refuse "it needs Hex; run mix local.hex"

# The libraries for arm64 are fetched again, since they may have had security updates.
rm -rf "$dir" build/arm64-root
make --no-print-directory deb package
mkdir -p "$dir"
if [ -e .git ]; then
    git archive --prefix="beamgate-$version/" --output="$dir/beamgate-$version.tar.gz" HEAD
else
    find . \( -name build -o -name _build -o -name node_modules \) -prune -o ! -type d -printf '%P\n' | LC_ALL=C sort |
        tar -czf "$dir/beamgate-$version.tar.gz" --owner=0 --group=0 --transform "s|^|beamgate-$version/|S" -T -
fi
cp "$deb" "${deb%.deb}.debug" "$dir/"
cp "$build/portable.debug" "$dir/beamgate-$version-linux-amd64.debug"
cp build/arm64/portable.debug "$dir/beamgate-$version-linux-arm64.debug"
dpkg-deb --extract "$deb" "$dir/tree"
sh rel/sbom.sh "$version" "$dir/tree/usr/bin/beamgate" >"$dir/beamgate-$version.cdx.json"
rm -r "$dir/tree"
(cd build/package && mix hex.build --output "$dir/beamgate-$version.tar" >/dev/null)
for machine in amd64 arm64; do
    name=beamgate-$version-linux-$machine
    tar -czf "$dir/$name.tar.gz" --owner=0 --group=0 --transform "s|^$machine|$name|" -C build/package/programs $machine
done
cd "$dir" && sha256sum -- * >SHA256SUMS && cat SHA256SUMS
