#!/bin/bash
# A base image from Debian packages alone, for machines that reach a Debian mirror but no container registry.
# usage: deploy/build-base-image.sh [TAG]      needs root, mmdebstrap or debootstrap, and a Docker engine
set -euo pipefail

tag=${1:-mk8s.local/base}
suite=${SUITE:-forky}  # the first with Python 3.14
mirror=${MIRROR:-http://deb.debian.org/debian}
# Python, CA certificates for registries, a web server for tests, and what the Dockerfile would install.
packages=python3.14-venv,ca-certificates,busybox-static
packages+=,iproute2,iptables,conntrack,mount,curl,nano,redis-server,mariadb-server-core,mariadb-client-core

if docker image inspect "$tag" >/dev/null 2>&1; then
    echo "$tag exists; docker rmi $tag to build it anew"
    exit 0
fi
[ "$(id -u)" = 0 ] || { echo "error: installing the packages needs root" >&2; exit 1; }
# They take the same arguments, and the first is faster.
bootstrap=$(command -v mmdebstrap || command -v debootstrap) || { echo "error: mmdebstrap is missing: apt install mmdebstrap" >&2; exit 1; }

root=$(mktemp -d "${TMPDIR:-/var/tmp}/mk8s-base.XXXXXX")
trap 'rm -rf --one-file-system "$root"' EXIT
"$bootstrap" --variant=minbase --include="$packages" "$suite" "$root" "$mirror" >"$root.log" 2>&1 || {
    tail -n 20 "$root.log" >&2
    exit 1
}
rm -f "$root.log"
ln -s /usr/bin/python3.14 "$root/usr/local/bin/python3"  # Debian's default may be a later one
# Documentation, translations and package lists are a third of it and no use in a container.
rm -rf "$root"/usr/share/{doc,man,info,locale,zoneinfo} "$root"/var/{cache/apt,lib/apt/lists,log}/*
tar --create --directory "$root" --one-file-system . | docker import --change 'CMD ["/bin/sh"]' - "$tag" >/dev/null
echo "built $tag"
