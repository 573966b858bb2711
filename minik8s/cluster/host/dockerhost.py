"""Finds the Docker engine that the ``docker`` command would use, and checks that it can run pods.

The order is ``DOCKER_HOST``, ``DOCKER_CONTEXT``, ``currentContext`` in ``$DOCKER_CONFIG/config.json``, the default
socket. Upstream: docker/cli's ``cli/command/cli.go`` and ``cli/context/store``.
"""

import contextlib
import grp
import hashlib
import os
import re
import shlex
import shutil
import socket
import stat
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster import ClusterError
from minik8s.kubeclient.transport.blocking import SocketResponse
from minik8s.net.httprequest import encode_head

DEFAULT = "unix:///var/run/docker.sock"
_OLDEST_PODMAN = (4, 3)
_USE_PODMAN = (
    "sudo systemctl start podman.socket && sudo DOCKER_HOST=unix:///run/podman/podman.sock mk8s up --runtime docker"
)
_TIMEOUT_SECONDS = 60.0


def configured() -> tuple[str, str]:
    """Return ``(endpoint, the setting that chose it)``; the setting is empty for the default socket."""
    if host := os.environ.get("DOCKER_HOST"):
        return host, "DOCKER_HOST"
    folder = Path(os.environ.get("DOCKER_CONFIG") or os.path.expanduser("~/.docker"))
    name = os.environ.get("DOCKER_CONTEXT") or _field(folder / "config.json", "currentContext")
    if not name or name == "default":
        return DEFAULT, ""
    metadata = folder / "contexts" / "meta" / hashlib.sha256(os.fsencode(name)).hexdigest() / "meta.json"
    if not (host := _field(metadata, "Endpoints", "docker", "Host")):
        raise ClusterError(f"Docker context {name!r} does not exist: choose one of `docker context ls`")
    return host, f"Docker context {name!r}"


def _field(file: Path, *path: str) -> str:
    """Read a string from a JSON file; empty when the file or the field is missing."""
    try:
        value: Any = orjson.loads(file.read_bytes().strip() or b"{}")
    except FileNotFoundError, NotADirectoryError:
        return ""
    except (OSError, ValueError) as error:
        raise ClusterError(f"cannot read Docker's configuration {file}: {error}") from None
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value if isinstance(value, str) else ""


def resolve(explicit: str = "") -> str:
    """Return a new cluster's ``Spec.endpoint``, which is empty for the default socket.

    ``explicit`` is ``--container-runtime-endpoint``. Raises ClusterError unless a local engine accepts a connection.
    """
    endpoint, source = (explicit, "--container-runtime-endpoint") if explicit else configured()
    where = f"{endpoint} (from {source})" if source else endpoint
    if not endpoint.startswith("unix:///"):
        raise ClusterError(
            f"the Docker engine at {where} cannot run pods: they mount this machine's files, so it must be a local "
            f"engine on a unix socket. For the default one: DOCKER_HOST={DEFAULT} mk8s up --runtime docker"
        )
    with socket.socket(socket.AF_UNIX) as probe:
        try:
            probe.connect(endpoint.removeprefix("unix://"))
        except PermissionError:
            remedy = _access_remedy(endpoint.removeprefix("unix://"))
            raise ClusterError(f"permission denied on the Docker engine at {where}: {remedy}") from None
        except OSError as error:
            podman = f". For Podman: {_USE_PODMAN}" if shutil.which("podman") else ""
            raise ClusterError(
                f"no Docker engine answers at {where} ({error.strerror or error}): start it, set DOCKER_HOST, "
                f"or leave out --runtime docker{podman}"
            ) from None
    return "" if endpoint == DEFAULT else endpoint


def _access_remedy(path: str) -> str:
    """Advise joining a group only if that is the socket's, may write to it, and is not root's."""
    with contextlib.suppress(OSError, KeyError):
        status = os.stat(path)
        if status.st_gid and status.st_mode & stat.S_IWGRP and status.st_gid not in os.getgroups():
            group = shlex.quote(grp.getgrgid(status.st_gid).gr_name)
            return f"use sudo, or run `sudo usermod -aG {group} $USER` and log in again"
    return "use sudo"


def check(explicit: str = "") -> None:
    """Like :func:`resolve`, and also ask the engine what it is. Raises :class:`ClusterError` unless it can run pods."""
    endpoint = resolve(explicit) or DEFAULT
    version_info = _get(endpoint, "/version")
    if not any(component.get("Name") == "Podman Engine" for component in version_info.get("Components") or ()):
        return
    version = str(version_info.get("Version"))
    major_minor = tuple(map(int, re.findall(r"\d{1,9}", version)[:2]))
    if major_minor < _OLDEST_PODMAN:
        oldest = ".".join(map(str, _OLDEST_PODMAN))
        raise ClusterError(
            f"Podman {version} at {endpoint} is not supported: install {oldest} or newer, or leave out --runtime docker"
        )
    if _get(endpoint, "/info").get("Rootless"):
        raise ClusterError(
            f"the rootless Podman at {endpoint} is not supported, because the kubelet cannot reach its containers: "
            "leave out --runtime docker, which needs neither root nor an engine, "
            f"or use the machine's Podman: {_USE_PODMAN}"
        )


def _get(endpoint: str, path: str) -> dict[str, Any]:
    """Send a GET to the engine's API, and return the JSON object of its response."""
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(_TIMEOUT_SECONDS)
            connection.connect(endpoint.removeprefix("unix://"))
            connection.sendall(encode_head("GET", path, [("Host", "docker"), ("Connection", "close")]))
            response = SocketResponse(connection).read()
        if not response.is_success:
            raise ValueError(f"GET {path} failed")
        return dict(orjson.loads(response.content))
    except (OSError, ValueError, TypeError) as error:
        raise ClusterError(
            f"{endpoint} does not answer as a Docker engine ({error}): restart it, or set DOCKER_HOST to another"
        ) from None


def is_snap() -> bool:
    """Return whether ``docker`` is the snap's. A snap's commands are links to the program ``snap``."""
    return os.path.basename(os.path.realpath(shutil.which("docker") or "/")) == "snap"
