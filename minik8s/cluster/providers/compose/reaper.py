"""Removes the pods and relays of a stack that was killed, as by a second Ctrl-C.

Compose kills all services at once, so the reaper is a container that it does not know. That holds no volume and no
network, which ``down`` must be able to remove. Until ``admin`` ends, it is only a shell that waits for a lock.
"""

import argparse
import contextlib
import secrets
import socket
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from docker.errors import APIError, NotFound

from minik8s.cluster.providers.compose import shutdown
from minik8s.cluster.providers.compose.containers import ONE_OFF, PROJECT, SERVICE, engine, host_path, lock_node
from minik8s.cluster.providers.compose.kubeconfig import remove_kubeconfig
from minik8s.util import wait

#: Labels: a reaper's project, a relay's network, and the root directory of a pod's kubelet.
_REAPER = "minik8s.io/reaper"
_RELAY = "minik8s.io/load-balancer-network"
_ROOT_DIR = "minik8s.io/root-dir"
_POLL_SECONDS = 0.3
_INHERITED = ("CapAdd", "CapDrop", "SecurityOpt", "PidMode")


def lock(pods: Path, *, wait: bool) -> bool:
    """Take the lock that ``admin`` holds while it runs, and a reaper while it cleans up."""
    return lock_node(pods / "admin", wait=wait) is not None


def start(options: argparse.Namespace) -> None:
    """Start a reaper with the files and rights of ``admin``, which must hold the lock. Raises OSError."""
    with engine() as api:
        admin = api.inspect_container(socket.gethostname())
        project = admin["Config"]["Labels"][PROJECT]
        flags = [f"--{name}={getattr(options, name)}" for name in ("kubeconfig", "beside", "pods")]
        flags += [f"--project={project}", f"--network={admin['HostConfig']['NetworkMode']}"]
        script = 'flock "$0/admin.lock" true; exec python -m minik8s.cluster.composed reap "$@"'
        host_config = {name: admin["HostConfig"][name] for name in _INHERITED}
        host_config["Tmpfs"] = admin["HostConfig"].get("Tmpfs")  # it covers the image's VOLUME
        config = {
            "Image": admin["Config"]["Image"],
            "Cmd": ["sh", "-c", script, str(options.pods), *flags],
            "Env": admin["Config"]["Env"],
            "Labels": {_REAPER: project, PROJECT: "", SERVICE: ""},
            "HostConfig": host_config | {"Binds": _binds(admin), "NetworkMode": "none", "AutoRemove": True},
        }
        _remove_labelled(api, f"{_REAPER}={project}")
        api.start(api.create_container_from_config(config, f"mk8s_reaper_{project}_{secrets.token_hex(2)}")["Id"])


def _binds(admin: dict[str, Any]) -> list[str]:
    """Return a container's mounts by their paths. Binds stay as given: Docker Desktop reports other sources."""
    given = admin["HostConfig"]["Binds"] or ()
    binds = []
    for mount in admin["Mounts"]:
        target = mount["Destination"]
        original = [bind for bind in given if mount["Type"] == "bind" and f":{target}:" in f"{bind}:"]
        binds += original or [f"{mount['Source']}:{target}:{'rw' if mount['RW'] else 'ro'}"]
    return binds


def dismiss() -> None:
    """If ``admin`` is the last to stop, remove its reaper, and the relays of a ``cloud`` that was killed."""
    with engine() as api:
        admin = api.inspect_container(socket.gethostname())
        project = admin["Config"]["Labels"][PROJECT]
        if _engine_users(api, project).keys() == {"admin"}:
            _remove_labelled(api, f"{_RELAY}={admin['HostConfig']['NetworkMode']}")
            _remove_labelled(api, f"{_REAPER}={project}")


def run(options: argparse.Namespace) -> None:
    """Wait until the stack has stopped, and clean up. ``down --volumes`` may be deleting its files meanwhile."""
    content = b""
    with contextlib.suppress(FileNotFoundError):
        content = options.kubeconfig.read_bytes()
    with engine() as api, ThreadPoolExecutor(1) as thread:
        while users := _engine_users(api, options.project):  # a list costs the engine too much for polling
            wait.until(partial(_has_stopped, api, users.popitem()[1]), None, _POLL_SECONDS)
        on_host = host_path(api, str(options.pods))
        roots = (Path(entry["Labels"][_ROOT_DIR]) for entry in api.containers(all=True, filters={"label": _ROOT_DIR}))
        nodes = {options.pods / root.name for root in roots if root.parent == Path(on_host)}
        with contextlib.suppress(FileNotFoundError):
            if not lock(options.pods, wait=False):
                return
            nodes.update(node for node in options.pods.iterdir() if node.is_dir())
            nodes = {node for node in nodes if lock_node(node, wait=False) is not None}
        relays = thread.submit(_remove_labelled, api, f"{_RELAY}={options.network}")
        shutdown.remove_pods(sorted(nodes), on_host, grace_period=0)
        relays.result()
    if content:
        remove_kubeconfig(content, options.beside / "kubeconfig")


def _has_stopped(api: Any, container_id: str) -> bool:
    try:
        return not api.inspect_container(container_id)["State"]["Running"]
    except NotFound:
        return True


def _engine_users(api: Any, project: str) -> dict[str, str]:
    """Map the services that create containers to their IDs, if they run, are paused or are about to restart."""
    listed = api.containers(filters={"label": [f"{PROJECT}={project}", f"{ONE_OFF}=False"]})
    return {
        entry["Labels"][SERVICE]: entry["Id"]
        for entry in listed
        if any(mount["Destination"].endswith("/docker.sock") for mount in entry["Mounts"])
    }


def _remove_labelled(api: Any, label: str) -> None:
    def remove(entry: dict[str, Any]) -> None:
        try:
            api.remove_container(entry["Id"], v=True, force=True)
        except APIError as error:
            if error.status_code not in (404, 409):  # it is gone, or going
                raise

    with ThreadPoolExecutor() as threads:
        list(threads.map(remove, api.containers(all=True, filters={"label": label})))
