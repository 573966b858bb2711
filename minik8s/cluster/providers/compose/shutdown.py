"""Removes what Compose does not track when ``admin`` exits, and resumes the cluster after a crash of the engine.

An engine that starts after a crash of its own stops all containers, and then takes them for stopped by the user. So
``admin`` fails if the engine does not answer at its exit, is restarted for that failure, and starts the others.
"""

import os
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from docker.errors import APIError

from minik8s.apimachinery import meta
from minik8s.cluster.providers.compose.containers import (
    CONTAINERIZED,
    ENGINE,
    EXIT_TIMEOUT,
    SERVICE,
    engine,
    host_path,
    lock_node,
    services,
)
from minik8s.cluster.providers.compose.kubeconfig import remove_kubeconfig
from minik8s.cluster.state.inventory import remove_secret_volumes
from minik8s.util.host import trees

#: Between SIGTERM and SIGKILL, as `docker compose stop` gives any container.
_POD_GRACE_SECONDS = 10
#: In the pods' volume: written when admin was stopped by the engine, not by the user.
INTERRUPTED = "interrupted"
#: A service that stopped at most so long before admin is taken to have stopped with it.
_TOGETHER_SECONDS = 30.0
_CLOCK_OFFSET_AT_START = time.time() - time.monotonic()


def _mark_interrupted(interrupted: Path) -> None:
    """Date the file as if the clock had never jumped forward, since a service may have stopped before the jump."""
    earliest = min(time.time(), time.monotonic() + _CLOCK_OFFSET_AT_START)
    interrupted.touch()
    os.utime(interrupted, (earliest, earliest))


def resume(interrupted: Path) -> None:
    """Start the services that the engine stopped together with us. Each node starts those in its network namespace.

    If the engine refuses one, start the rest and exit with 1, to be restarted.
    """
    since = interrupted.stat().st_mtime - _TOGETHER_SECONDS
    refusals = []
    with engine() as api:
        for entry in services(api, api.inspect_container(socket.gethostname())):
            if _should_resume(api.inspect_container(entry["Id"]), since):
                service = entry["Labels"][SERVICE]
                print(f"starting {service}, which the engine stopped", flush=True)
                try:
                    api.start(entry["Id"])
                except APIError as error:
                    refusals.append(f"the Docker engine does not start {service}: {error.explanation}")
    if refusals:
        sys.exit("\n".join([*refusals, "If this lasts, run: docker compose up -d --force-recreate"]))
    interrupted.unlink()


def _should_resume(container: dict[str, Any], since: float) -> bool:
    """Return whether a long-running container with a network of its own has exited after the Unix time ``since``."""
    state = container["State"]
    host_config = container["HostConfig"]
    has_stopped = state["Status"] == "exited" and meta.parse_time(state["FinishedAt"]) > since
    restarts = host_config["RestartPolicy"]["Name"] == "unless-stopped"
    return has_stopped and restarts and not host_config["NetworkMode"].startswith("container:")


def clean_up(pods: Path, kubeconfig: Path, content: bytes) -> None:
    """Remove the pods of the nodes that have stopped, and the kubeconfig if all have. Exit with 1 without an engine."""
    try:
        with engine(EXIT_TIMEOUT) as api:
            on_host = host_path(api, str(pods))
    except OSError as error:
        _mark_interrupted(pods / INTERRUPTED)
        sys.exit(f"the cluster resumes when the engine is back: {error}")
    nodes = [node for node in pods.iterdir() if node.is_dir()]
    # We hold these locks until we exit, so a kubelet that is restarted meanwhile waits for us.
    stopped = [node for node in nodes if lock_node(node, wait=False) is not None]
    if stopped == nodes:
        remove_kubeconfig(content, kubeconfig)
    remove_pods(stopped, on_host, _POD_GRACE_SECONDS)


def remove_pods(nodes: list[Path], on_host: str, grace_period: int) -> None:
    """Stop and remove the containers of these nodes' pods, and their secret volumes.

    Other volumes stay until ``docker compose down --volumes``.
    """
    purge = [sys.executable, "-m", "minik8s.kubelet.containerized", "--purge", f"--endpoint={ENGINE}"]
    purge.append(f"--grace-period={grace_period}")
    env = os.environ | CONTAINERIZED
    processes = {node: subprocess.Popen([*purge, f"--root-dir={on_host}/{node.name}"], env=env) for node in nodes}
    for node, process in processes.items():
        if process.wait() == 0:
            trees.remove(node / "docker", ignore_errors=True)  # the runtime's records of them
            for problem in remove_secret_volumes(node):
                print(f"error: {problem}", file=sys.stderr)
