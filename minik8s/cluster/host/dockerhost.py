"""Find the Docker engine that the ``docker`` command would use (docker/cli, ``cli/command/cli.go`` and ``cli/context/store``).

The order is ``DOCKER_HOST``, ``DOCKER_CONTEXT``, ``currentContext`` in ``$DOCKER_CONFIG/config.json``, the default socket.
"""

import hashlib
import os
import socket
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster import ClusterError

DEFAULT = "unix:///var/run/docker.sock"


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
    except (FileNotFoundError, NotADirectoryError):
        return ""
    except (OSError, ValueError) as error:
        raise ClusterError(f"cannot read Docker's configuration {file}: {error}") from None
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value if isinstance(value, str) else ""


def resolve(explicit: str = "") -> str:
    """Return a new cluster's ``Spec.endpoint``, which is empty for the default socket.

    ``explicit`` is ``--container-runtime-endpoint``. Raises :class:`ClusterError` unless a local engine accepts a connection.
    """
    endpoint, source = (explicit, "--container-runtime-endpoint") if explicit else configured()
    where = f"{endpoint} (from {source})" if source else endpoint
    if not endpoint.startswith("unix:///"):
        raise ClusterError(
            f"the Docker engine at {where} cannot run pods: they mount this machine's files, so it must be a local engine on a "
            f"unix socket. For the default one: DOCKER_HOST={DEFAULT} mk8s up --runtime docker"
        )
    with socket.socket(socket.AF_UNIX) as probe:
        try:
            probe.connect(endpoint.removeprefix("unix://"))
        except PermissionError:
            raise ClusterError(
                f"permission denied on the Docker engine at {where}: use sudo, or run `sudo usermod -aG docker $USER` and log in again"
            ) from None
        except OSError as error:
            raise ClusterError(
                f"no Docker engine answers at {where} ({error.strerror or error}): start it, set DOCKER_HOST, or leave out --runtime docker"
            ) from None
    return "" if endpoint == DEFAULT else endpoint
