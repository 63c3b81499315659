#!/bin/sh
# Makes beamgate_VERSION_ARCH.deb in DIR: build.sh VERSION DIR. The libraries that it depends on are those that the
# program uses, by their packages on this machine. The program's symbols go into a .debug file beside the package.
set -eu
version=$1 dir=$2
root=$dir/deb
arch=$(dpkg --print-architecture)
rm -rf "$root"
make -s install DESTDIR="$root" PREFIX=/usr BINDIR=/usr/bin MANDIR=/usr/share/man/man1 UNITDIR=/lib/systemd/system
sh rel/split_symbols.sh "$root/usr/bin/beamgate" "$dir/beamgate_${version}_$arch.debug"
gzip -9n "$root"/usr/share/man/man1/*.1
install -D -m 644 LICENSE "$root/usr/share/doc/beamgate/copyright"
gzip -9nc CHANGELOG.md >"$root/usr/share/doc/beamgate/changelog.gz"
mkdir -p "$root/DEBIAN"
for script in postinst prerm postrm; do install -m 755 "rel/debian/$script" "$root/DEBIAN/$script"; done

# libwebsockets.so.17 => /lib/x86_64-linux-gnu/libwebsockets.so.17 becomes libwebsockets17: sonames are in the names of
# Debian's packages, so no versions are needed but the C library's.
depends=$(sh rel/debian/libraries.sh "$root/usr/bin/beamgate" |
    sed "s/^libc6$/libc6 (>= $(dpkg-query -W -f '${source:Upstream-Version}' libc6))/" | paste -sd, | sed 's/,/, /g')

cat >"$root/DEBIAN/control" <<CONTROL
Package: beamgate
Version: $version
Architecture: $arch
Maintainer: beamgate <beamgate@localhost>
Installed-Size: $(du -sk "$root" | cut -f1)
Depends: $depends, ca-certificates
Recommends: erlang-base
Section: net
Priority: optional
Description: native gateway for Phoenix applications and Elixir clusters
 beamgate joins a running Elixir or Erlang cluster as a hidden node. It is the
 front of Phoenix applications, for their pages, LiveViews and channels. It also
 offers the functions of service nodes by WebSocket, HTTP and MCP.
CONTROL
dpkg-deb --root-owner-group --build "$root" "$dir/beamgate_${version}_$arch.deb"
