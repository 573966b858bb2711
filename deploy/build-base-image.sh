#!/bin/bash
# A base image from Debian packages and the Python of ./mk8s, for machines that reach a Debian mirror but no container registry.
# usage: deploy/build-base-image.sh [TAG]      needs root, mmdebstrap or debootstrap, and a Docker engine
set -euo pipefail

tag=${1:-mk8s.local/base}
mirror=${MIRROR:-http://deb.debian.org/debian}
# CA certificates for registries, a web server for tests, and what the Dockerfile would install.
packages=ca-certificates,busybox-static
packages+=,iproute2,iptables,conntrack,mount,curl,nano,redis-server,mariadb-server-core,mariadb-client-core

if docker image inspect "$tag" >/dev/null 2>&1; then
    echo "$tag exists; docker rmi $tag to build it anew"
    exit 0
fi
[ "$(id -u)" = 0 ] || { echo "error: installing the packages needs root" >&2; exit 1; }
# They take the same arguments, and the first is faster.
bootstrap=$(command -v mmdebstrap || command -v debootstrap) || { echo "error: mmdebstrap is missing: apt install mmdebstrap" >&2; exit 1; }

checkout=$(dirname "$(readlink -f "$0")")/..
"$checkout/mk8s" --help >/dev/null
python=$("$checkout/.venv/bin/python" -I -c 'import os, sys; print(os.path.realpath(sys.base_prefix))')
if [ "$python" = /usr ]; then
    # A distribution's Python cannot be copied. Debian has 3.14 from forky on.
    suite=${SUITE:-forky} packages+=,python3.14-venv
else
    suite=${SUITE:-trixie} packages+=,libffi8,libsqlite3-0,libexpat1,libreadline8t64,netbase
fi

root=$(mktemp -d "${TMPDIR:-/var/tmp}/mk8s-base.XXXXXX")
trap 'rm -rf --one-file-system "$root"' EXIT
"$bootstrap" --variant=minbase --include="$packages" "$suite" "$root" "$mirror" >"$root.log" 2>&1 || {
    tail -n 20 "$root.log" >&2
    exit 1
}
rm -f "$root.log"
if [ "$python" = /usr ]; then
    ln -s /usr/bin/python3.14 "$root/usr/local/bin/python3"
else
    # Below /usr, where pods of the host image find it. Its libraries may look for files at the original's path.
    cp -a --no-preserve=ownership "$python" "$root/usr/local/python"
    rm -rf "$root"/usr/local/python/lib/python3*/site-packages/*
    ln -s ../python/bin/python3 "$root/usr/local/bin/python3"
    [ -e "$root$python" ] || { mkdir -p "$root${python%/*}" && ln -s /usr/local/python "$root$python"; }
fi
chroot "$root" /usr/local/bin/python3 -c 'import ctypes, ensurepip, ssl' || { echo "error: the Python in $python does not run on Debian $suite" >&2; exit 1; }
# Documentation, translations and package lists are a third of it and no use in a container.
rm -rf "$root"/usr/share/{doc,man,info,locale,zoneinfo} "$root"/var/{cache/apt,lib/apt/lists,log}/*
tar --create --directory "$root" --one-file-system . | docker import --change 'CMD ["/bin/sh"]' - "$tag" >/dev/null
echo "built $tag"
