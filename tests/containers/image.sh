#!/bin/sh
# Builds the Dockerfile with buildah, which needs root, but no engine and no registry: debootstrap makes the base image
# from this machine's mirror. Everything stays in build/containers. The arguments are those of `docker build`.
set -eu
cd "$(dirname "$0")/../.."
out=$PWD/build/containers
base=$(sed -n 's/^FROM \([^ ]*\)$/\1/p' Dockerfile)
export BUILDAH_ISOLATION=chroot BUILDAH_FORMAT=docker CONTAINERS_STORAGE_CONF="$out/storage.conf"
PATH=$PATH:/usr/sbin:/sbin

mkdir -p "$out"
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s/images"\nrunroot = "%s/run"\n' "$out" "$out" >"$out/storage.conf"

if ! buildah inspect --type image "localhost/$base" >/dev/null 2>&1; then
    # shellcheck disable=SC2016 # apt-get fills these in
    mirror=$(apt-get indextargets --format '$(LABEL) $(REPO_URI)' 'Created-By: Packages' |
        awk '$1 == "Debian" && NF == 2 { print $2; exit }')
    container=$(buildah from scratch)
    root=$(buildah mount "$container")
    debootstrap --variant=minbase bookworm "$root" ${mirror:+"$mirror"}
    rm -f "$root"/var/cache/apt/archives/*.deb
    buildah config --env PATH=/usr/sbin:/usr/bin:/sbin:/bin "$container"
    buildah commit --quiet --rm "$container" "localhost/$base"
fi

buildah build --pull-never "$@"
buildah rmi --prune
