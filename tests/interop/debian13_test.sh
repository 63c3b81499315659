#!/bin/sh
# Builds and packages the last commit in the Debian 13 tree of debian13.sh, from its source archive as a user would.
# Then it makes that folder a clone and runs `make test`, or with T="auth tls" only those end-to-end files. CFLAGS and
# ONLY are passed on.
# Usage: debian13_test.sh VERSION
set -eu
cd "$(dirname "$0")/../.."
version=$1
root=$PWD/build/debian13/root
sources=/src/beamgate-$version
sh tests/interop/debian13.sh
sh rel/setup.sh test

# Files that have not changed keep their time, so that a second run compiles only the rest.
rm -rf "${root:?}/src/new"
mkdir -p "$root/src/new" "$root$sources/build"
git archive HEAD | tar -x -m -C "$root/src/new"
(cd "$root/src/new" && find . -type f) | while read -r file; do
    if cmp -s "$root/src/new/$file" "$root$sources/$file"; then touch -r "$root$sources/$file" "$root/src/new/$file"; fi
done
mv "$root$sources/build" "$root/src/new/"
cp -RH node_modules "$root/src/new/"
rm -rf "${root:?}$sources"
mv "$root/src/new" "$root$sources"

# Some checks ask git for the files and their history. The repository waits here until the package is built.
rm -rf "${root:?}/src/history"
git clone --quiet --no-local --no-checkout . "$root/src/history"
git -C "$root/src/history" read-tree HEAD

# Packages that are installed in the tree must not start their services.
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
cp /etc/hosts "$root/etc/hosts"

cat >"$root/src/run.sh" <<'SCRIPT'
set -eu
cd "$1"
apt-get install -y -q --no-install-recommends gcc libc6-dev make pkg-config erlang-dev libwebsockets-dev \
    libuv1-dev libjansson-dev libssl-dev libyaml-dev zlib1g-dev libcurl4-openssl-dev libnghttp2-dev nodejs openssl \
    ca-certificates >build/apt.log
make -j"$(nproc)" WERROR=1
make deb
dpkg --install build/beamgate_*+debian13_*.deb
beamgate --version
dpkg --purge beamgate
mv /src/history/.git .
if [ -n "$T" ]; then make e2e T="$T"; else make test; fi
SCRIPT

# The mounts end with the namespace.
cat >"$root/src/enter.sh" <<'SCRIPT'
set -eu
root=$1
shift
mount --bind "$root" "$root"
for folder in proc dev sys; do mount --rbind "/$folder" "$root/$folder"; done
exec chroot "$root" "$@"
SCRIPT
exec unshare --mount --propagation private sh "$root/src/enter.sh" "$root" env -u MAKEFLAGS -u MAKELEVEL -u TMPDIR \
    PATH=/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive T="${T:-}" sh /src/run.sh "$sources"
