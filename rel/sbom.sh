#!/bin/sh
# What PROGRAM of this version consists of, as a CycloneDX document: sbom.sh VERSION PROGRAM [PACKAGE...]
# For a portable program, the packages are those whose archives are inside it. SYSROOT is the tree of a cross build.
set -eu
version=$1 program=$2
shift 2
# package KIND NAME: a component from Debian. Its version is that of this machine, on which the program was linked.
package() {
    dpkg-query --admindir="${SYSROOT:-}/var/lib/dpkg" -W -f "    {\"type\": \"library\", \"name\": \"\${source:Package}\", \"version\": \"\${Version}\", \"description\": \"$1\",
     \"purl\": \"pkg:deb/debian/\${Package}@\${Version}?arch=\${Architecture}&distro=$distro\"}" "$2"
}
distro=$(. /etc/os-release && echo "$ID-$VERSION_ID")
cat <<HEAD
{
  "bomFormat": "CycloneDX",
  "specVersion": "1.5",
  "version": 1,
  "metadata": {
    "component": {"type": "application", "name": "beamgate", "version": "$version", "licenses": [{"license": {"id": "Apache-2.0"}}],
      "hashes": [{"alg": "SHA-256", "content": "$(sha256sum "$program" | cut -d' ' -f1)"}]}
  },
  "components": [
HEAD
if [ $# = 0 ]; then
    sh "$(dirname "$0")/debian/libraries.sh" "$program" | while read -r name; do
        package "loaded at run time" "$name"
        echo ,
    done
    set -- erlang-dev
fi
while [ $# != 0 ]; do
    package "its static library is part of the program" "$1"
    shift
    [ $# = 0 ] || echo ,
done
printf '\n  ]\n}\n'
