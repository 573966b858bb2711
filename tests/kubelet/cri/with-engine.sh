#!/bin/bash
# Runs a command against the containerd and Docker of another Debian release, without installing them. Needs root and apt.
#
#   tests/kubelet/cri/with-engine.sh sid .venv/bin/python -m pytest tests/kubelet/cri -k 'docker or containerd'
#
# The release's containerd comes first on PATH. DOCKER_HOST names a temporary dockerd of that release, which has its own data
# folder and uses the containerd image store, the default since Docker 29. It shares a new network namespace with the command.
# runc is the machine's.
set -euo pipefail
suite=$1
shift
python=$(dirname "$(readlink -f "$0")")/../../../.venv/bin/python
PATH=$("$python" -c 'import sys; from tests.runner import pinned; print(pinned.docker_path(sys.argv[1]))' "$suite"):$PATH
containerd --version
dockerd --version

work=$(mktemp -d /tmp/mk8s-engine-XXXXXX)
daemons=()
stop() {
    for pid in "${daemons[@]}"; do kill "$pid" && wait "$pid" || true; done
    findmnt -rn -o TARGET | grep "^$work/" | sort -r | xargs -r umount || true
    rm -rf --one-file-system "$work"
}
trap stop EXIT

cat >"$work/containerd.toml" <<EOF
version = 2
root = "$work/containerd/root"
state = "$work/containerd/state"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
grpc = { address = "$work/containerd.sock" }
[plugins."io.containerd.nri.v1.nri"]
disable = true
EOF
echo '{"features": {"containerd-snapshotter": true}}' >"$work/daemon.json"
export DOCKER_HOST=unix://$work/docker.sock

await() {
    for _ in $(seq 600); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done
    tail "$work"/*.log >&2
    exit 1
}
unshare --net sh -c 'ip link set lo up && exec "$@"' - containerd --config "$work/containerd.toml" >"$work/containerd.log" 2>&1 &
daemons=($!)
await test -S "$work/containerd.sock"
nsenter --net="/proc/${daemons[0]}/ns/net" dockerd --config-file "$work/daemon.json" --host "$DOCKER_HOST" \
    --containerd "$work/containerd.sock" --data-root "$work/data" --exec-root "$work/run" --pidfile "$work/pid" >"$work/dockerd.log" 2>&1 &
daemons=($! "${daemons[@]}")
await docker version
nsenter --net="/proc/${daemons[0]}/ns/net" "$@"
