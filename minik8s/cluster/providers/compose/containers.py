"""Lets a Compose service find its own container, the other services and its volumes in the host's engine."""

import contextlib
import fcntl
import os
import socket
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker
from docker.errors import APIError

ENGINE = "unix:///var/run/docker.sock"
PROJECT = "com.docker.compose.project"
SERVICE = "com.docker.compose.service"
#: Only services have this label. The two above are also on the image.
ONE_OFF = "com.docker.compose.oneoff"
#: Ends the name of the container in which ``mk8s dev`` runs a service. It hides the original.
STAND_IN_SUFFIX = "-dev"
#: Tells a kubelet, and its purge, to work in the mount namespace of the engine's host.
CONTAINERIZED = {"MK8S_CONTAINERIZED": "1"}
#: An engine that is shutting down does not answer, and waits for us.
EXIT_TIMEOUT = 10
_WRONG_SOCKET = (
    "the Docker engine's socket is not mounted: set MK8S_DOCKER_SOCKET to its path "
    "($XDG_RUNTIME_DIR/docker.sock with rootless Docker), and run `docker compose up` again"
)
#: After the clock was set back, a new container does not count as newer. So no list is trusted for longer.
_LIST_SECONDS = 10.0
#: Project -> when its last list expires, and the IDs of its services' containers, newest first.
_lists: dict[str, tuple[float, list[str]]] = {}


@contextlib.contextmanager
def engine(timeout: int = 60) -> Iterator[Any]:
    """Yield a ``docker.APIClient``. Any failure to reach the engine, or error from it, is an OSError."""
    try:
        with docker.APIClient(base_url=ENGINE, version="auto", timeout=timeout) as api:
            yield api
    except docker.errors.DockerException as error:
        path = Path(ENGINE.removeprefix("unix://"))
        is_usable = path.is_socket() and os.access(path, os.W_OK)
        raise OSError(f"the Docker engine: {error}" if is_usable else _WRONG_SOCKET) from error


def host_path(api: Any, folder: str) -> str:
    """Return the host path of a volume mounted in this container, which the engine needs to mount it into another."""
    mounts = api.inspect_container(socket.gethostname())["Mounts"]
    return str(next(mount["Source"] for mount in mounts if mount["Destination"] == folder))


def services(api: Any, own: dict[str, Any]) -> list[dict[str, Any]]:
    """List the containers of all services in the Compose project of the inspected container ``own``."""
    labels = [f"{PROJECT}={own['Config']['Labels'][PROJECT]}", f"{ONE_OFF}=False"]
    chosen: dict[str, dict[str, Any]] = {}
    for entry in api.containers(all=True, filters={"label": labels}):
        service = entry["Labels"][SERVICE]
        if service not in chosen or any(name.endswith(STAND_IN_SUFFIX) for name in entry["Names"]):
            chosen[service] = entry
    return list(chosen.values())


def inspect_services(api: Any, project: str) -> dict[str, dict[str, Any]]:
    """Return the inspected container of each service of a project that has one, by service.

    With the containerd image store, listing a container takes the engine ten times as long as inspecting it, because
    it resolves the image. So the list is read again only if a container has gone, or a newer one exists.
    """
    filters = {"label": [f"{PROJECT}={project}", f"{ONE_OFF}=False"]}
    containers = []
    expiry, known = _lists.pop(project, (0.0, []))
    if time.monotonic() < expiry:
        with contextlib.suppress(APIError):
            if not api.containers(all=True, filters={**filters, "since": known[0]}):
                containers = [api.inspect_container(each) for each in known]
    if not containers:
        expiry = time.monotonic() + _LIST_SECONDS
        containers = [api.inspect_container(entry["Id"]) for entry in api.containers(all=True, filters=filters)]
    # Compose creates containers concurrently, so until it starts them, an older one may still appear.
    if containers and containers[0]["State"]["Status"] != "created":
        _lists[project] = (expiry, [container["Id"] for container in containers])
    containers.sort(key=lambda container: not container["Name"].endswith(STAND_IN_SUFFIX))
    return {container["Config"]["Labels"][SERVICE]: container for container in reversed(containers)}


def run_once(api: Any, image: str, command: list[str], host_config: dict[str, Any]) -> str:
    """Run a command in a new container without a network, and return its output. Raises OSError if it fails."""
    config = {
        "Image": image,
        "Cmd": command,
        "Labels": {PROJECT: "", SERVICE: ""},
        "HostConfig": {**host_config, "NetworkMode": "none"},
    }
    container = api.create_container_from_config(config)["Id"]
    try:
        api.start(container)
        has_failed = api.wait(container)["StatusCode"]
        output = str(api.logs(container).decode(errors="replace").strip())
    finally:
        api.remove_container(container, v=True, force=True)  # with the anonymous volume of the image
    if has_failed:
        raise OSError(output)
    return output


def lock_node(directory: Path, *, wait: bool) -> int | None:
    """Take the lock that a node's kubelet holds for as long as it runs, and return its file descriptor.

    Return None if it is held and ``wait`` is false.
    """
    lock = os.open(f"{directory}.lock", os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX if wait else fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(lock)
        return None
    return lock
