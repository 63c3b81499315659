#!/bin/sh
# Fails with a message unless git knows the files of the current folder. A check that asks git for its files would
# find none there, and pass. Usage: needs_clone.sh CHECK
git ls-files --error-unmatch Makefile >/dev/null && exit 0
echo "$1 needs a git clone, because git lists the files to check. Nothing was checked." >&2
exit 1
