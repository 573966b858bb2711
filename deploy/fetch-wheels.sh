#!/bin/bash
# The image's dependencies as files, for a build that needs no network, proxy or certificates of this machine.
# usage: [MK8S_BASE=IMAGE] deploy/fetch-wheels.sh [FOLDER]      by default wheels/, where the Dockerfile looks for them
set -euo pipefail

base=${MK8S_BASE:-python:3.14-slim}
root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
folder=${1:-$root/wheels}

# They are for the Python of the base image, whichever one runs this script.
target=$(docker run --rm "$base" python3 -c 'import platform; print(platform.python_version(), platform.machine())')
read -r python machine <<<"$target"
platforms=()
for libc in 2_17 2_24 2_26 2_27 2_28 2_31 2_34; do platforms+=(--platform "manylinux_${libc}_$machine"); done
platforms+=(--platform "manylinux2014_$machine" --platform "manylinux1_$machine" --platform any)
"$root/mk8s" --help >/dev/null
# If the checkout is not writable, the environment is in the user's cache directory.
venv=$root/.venv
[ -x "$venv/bin/python" ] || venv=${XDG_CACHE_HOME:-$HOME/.cache}/mk8s$root
pins() { "$venv/bin/python" -P "$root/minik8s/installer/lock.py" "$root" "$@"; }
# pip would evaluate the markers for the Python that runs it, so that is done here.
requirements=$({ pins docker otlp && pins dashboard | grep ^nicegui; } | "$venv/bin/python" -P -c '
import sys
from pip._vendor.packaging.markers import Marker
python, machine = sys.argv[1:]
target = {"python_full_version": python, "python_version": python.rpartition(".")[0], "platform_machine": machine, "sys_platform": "linux"}
for line in sys.stdin.read().splitlines():
    requirement, option, hashes = line.partition(" --hash=")
    requirement, _, marker = requirement.partition(";")
    if not marker or Marker(marker).evaluate(target):
        print(requirement.strip() + option + hashes)' "$python" "$machine")
descriptions=$("$venv/bin/python" -P -c 'from minik8s.apiserver.openapi.descriptions import REQUIREMENT; print(REQUIREMENT)')
wanted="# Python $python on $machine
# and $descriptions
$requirements"
# requirements.txt is written last, so if it matches, the folder is complete.
[ "$wanted" != "$(cat "$folder/requirements.txt" 2>/dev/null)" ] || exit 0
rm -rf "$folder"
mkdir -p "$folder"
download() {
    "$venv/bin/python" -m pip download --quiet --disable-pip-version-check --only-binary=:all: --python-version "$python" \
        "${platforms[@]}" --dest "$folder" "$@" >"$folder/log" 2>&1 || {
        cat "$folder/log" >&2
        exit 1
    }
    rm "$folder/log"
}
download --no-deps --requirement <(echo "$requirements")
download --no-deps 'setuptools>=77' "$descriptions"
echo "$wanted" >"$folder/requirements.txt"
