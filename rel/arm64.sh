#!/bin/sh
# Runs make with a cross compiler for arm64, in build/arm64. Debian's arm64 packages are only unpacked, into
# build/arm64-root.
# Usage: arm64.sh ARGUMENT_OF_MAKE...
set -eu
cd "$(dirname "$0")/.."
out=$PWD/build/arm64
root=$out-root

for command in aarch64-linux-gnu-gcc apt-get; do
    command -v $command >/dev/null || { echo "arm64: $command is missing; on Debian, run make deps" >&2 && exit 1; }
done

# apt takes the machine's sources, and believes that nothing is installed.
apt_arm64() {
    apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State="$out/apt" \
        -o Dir::State::status=/dev/null -o Dir::Cache="$out/apt" -o Debug::NoLocking=1 -o APT::Sandbox::User="$(id -un)" "$@"
}

# The file status tells dpkg-query the versions, for the SBOM. It comes last, so it also marks a whole tree.
make_root() {
    echo "arm64: unpacking Debian's libraries into build/arm64-root"
    rm -rf "$root" "$out/apt"
    mkdir -p "$root/var/lib/dpkg" "$out/apt/lists/partial" "$out/apt/archives/partial"
    apt_arm64 update
    apt_arm64 install -y --download-only --no-install-recommends libc6-dev libwebsockets-dev libuv1-dev libjansson-dev \
        libssl-dev libyaml-dev zlib1g-dev libcurl4-openssl-dev libnghttp2-dev libcmocka-dev
    (cd "$out/apt/archives" && apt_arm64 download erlang-dev)
    for package in "$out"/apt/archives/*.deb; do
        dpkg-deb -x "$package" "$root"
        printf '%s\nStatus: install ok installed\n\n' "$(dpkg-deb -f "$package")" >>"$out/apt/status"
    done
    [ -e "$root/lib" ] || ln -s usr/lib "$root/lib"
    find "$root" -type l -lname '/*' | while read -r link; do ln -sfn "$root$(readlink "$link")" "$link"; done
    rm -rf "${root:?}/etc" # The emulator would prefer these files to the machine's.
    mv "$out/apt/status" "$root/var/lib/dpkg/status"
    rm -rf "$out/apt"
}

[ -e "$root/var/lib/dpkg/status" ] || make_root

# The cross compiler looks for LLVM's linker in its own folders only.
mkdir -p "$out/bin"
if lld=$(command -v ld.lld); then ln -sf "$lld" "$out/bin/ld.lld"; fi
export QEMU_LD_PREFIX="$root" PKG_CONFIG_SYSROOT_DIR="$root"
export PKG_CONFIG_LIBDIR="$root/usr/lib/aarch64-linux-gnu/pkgconfig:$root/usr/share/pkgconfig"
exec make --no-print-directory BUILD=build/arm64 CC="aarch64-linux-gnu-gcc --sysroot=$root" SYSROOT="$root" WERROR=1 \
    SANITIZE= LDFLAGS="-B$out/bin" ERL_INTERFACE="$(echo "$root"/usr/lib/erlang/lib/erl_interface-*)" "$@"
