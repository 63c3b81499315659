#!/bin/sh
# Cross-builds the portable program and the unit tests for arm64, and runs those and one end-to-end file, with workers,
# under qemu-user. The emulator is registered in a user namespace, so the machine stays as it is.
# Usage: tests/machines/arm64.sh [UNIT_TEST...]
set -eu
cd "$(dirname "$0")/../.."
out=$PWD/build/arm64
command -v qemu-aarch64 >/dev/null || { echo "arm64: qemu-aarch64 is missing; on Debian, run make deps" >&2 && exit 1; }

sh rel/arm64.sh portable
UNDER_EMULATOR=1 sh rel/arm64.sh unit TEST_WRAP=qemu-aarch64 T="$*"

# Workers execute the program, which takes binfmt_misc. Linux has one for each user namespace since 6.7.
mkdir -p "$out/binfmt"
if ! unshare --map-root-user --mount mount -t binfmt_misc none "$out/binfmt" 2>/dev/null; then
    echo "skip arm64 end to end: needs user namespaces and Linux 6.7"
    exit 0
fi
magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
HANDLER=":arm64:M::$magic:$mask:$(command -v qemu-aarch64):"
export HANDLER QEMU_LD_PREFIX="$out-root"
# shellcheck disable=SC2016 # The inner shell expands these.
E2E_RESULT='' BEAMGATE=build/arm64/portable/beamgate E2E_WORKERS=2 E2E_SLOW=3 unshare --map-root-user --mount sh -ec '
    mount -t binfmt_misc none "$0"
    printf %s "$HANDLER" >"$0/register"
    exec node tests/e2e/run.js js_client' "$out/binfmt"
