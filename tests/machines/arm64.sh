#!/bin/sh
# Cross-builds the program and the unit tests for arm64, and runs those and one end-to-end file, with workers, under
# qemu-user. Debian's arm64 packages are only unpacked, into build/arm64-root. The emulator is registered in a user
# namespace, so the machine stays as it is.
# Usage: tests/machines/arm64.sh [UNIT_TEST...]
set -eu
cd "$(dirname "$0")/../.."
out=$PWD/build/arm64
root=$out-root

for command in aarch64-linux-gnu-gcc qemu-aarch64 apt-get; do
    command -v $command >/dev/null || { echo "arm64: $command is missing; on Debian, run make deps" >&2 && exit 1; }
done

# apt takes the machine's sources, and believes that nothing is installed.
apt_arm64() {
    apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State="$out/apt" \
        -o Dir::State::status=/dev/null -o Dir::Cache="$out/apt" -o Debug::NoLocking=1 -o APT::Sandbox::User="$(id -un)" "$@"
}

make_root() {
    echo "arm64: unpacking Debian's libraries into build/arm64-root"
    rm -rf "$root" "$out/apt"
    mkdir -p "$root" "$out/apt/lists/partial" "$out/apt/archives/partial"
    apt_arm64 update
    apt_arm64 install -y --download-only --no-install-recommends libc6-dev libwebsockets-dev libuv1-dev libjansson-dev \
        libssl-dev libyaml-dev zlib1g-dev libcurl4-openssl-dev libnghttp2-dev libcmocka-dev
    (cd "$out/apt/archives" && apt_arm64 download erlang-dev)
    for package in "$out"/apt/archives/*.deb; do dpkg-deb -x "$package" "$root"; done
    [ -e "$root/lib" ] || ln -s usr/lib "$root/lib"
    find "$root" -type l -lname '/*' | while read -r link; do ln -sfn "$root$(readlink "$link")" "$link"; done
    rm -rf "$out/apt" "${root:?}/etc" # The emulator would prefer these files to the machine's.
    touch "$root/.made"
}

[ -e "$root/.made" ] || make_root
export QEMU_LD_PREFIX="$root"

# The cross compiler looks for LLVM's linker in its own folders only.
mkdir -p "$out/bin"
if lld=$(command -v ld.lld); then ln -sf "$lld" "$out/bin/ld.lld"; fi
cross_make() {
    PKG_CONFIG_SYSROOT_DIR=$root PKG_CONFIG_LIBDIR=$root/usr/lib/aarch64-linux-gnu/pkgconfig:$root/usr/share/pkgconfig \
        make --no-print-directory BUILD=build/arm64 CC="aarch64-linux-gnu-gcc --sysroot=$root" WERROR=1 SANITIZE= \
        LDFLAGS="-B$out/bin" ERL_INTERFACE="$(echo "$root"/usr/lib/erlang/lib/erl_interface-*)" "$@"
}
cross_make all
UNDER_EMULATOR=1 cross_make unit TEST_WRAP=qemu-aarch64 T="$*"

# Workers execute the program, which takes binfmt_misc. Linux has one for each user namespace since 6.7.
mkdir -p "$out/binfmt"
if ! unshare --map-root-user --mount mount -t binfmt_misc none "$out/binfmt" 2>/dev/null; then
    echo "skip arm64 end to end: needs user namespaces and Linux 6.7"
    exit 0
fi
magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
HANDLER=":arm64:M::$magic:$mask:$(command -v qemu-aarch64):"
export HANDLER
# shellcheck disable=SC2016 # The inner shell expands these.
E2E_RESULT='' BEAMGATE=build/arm64/beamgate E2E_WORKERS=2 E2E_SLOW=3 unshare --map-root-user --mount sh -ec '
    mount -t binfmt_misc none "$0"
    printf %s "$HANDLER" >"$0/register"
    exec node tests/e2e/run.js js_client' "$out/binfmt"
