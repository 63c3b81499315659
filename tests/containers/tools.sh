#!/bin/sh
# Puts Docker Compose, etcd, kube-apiserver and kubectl from conda-forge into build/containers/tools/bin.
set -eu
cd "$(dirname "$0")/../.."
tools=$PWD/build/containers/tools
[ -e "$tools/ready" ] || micromamba create -q -y -p "$tools" -c conda-forge docker-compose etcd kubernetes-server kubernetes-client
touch "$tools/ready"
