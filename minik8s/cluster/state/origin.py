"""Determines whether a cluster's directory is where the cluster last ran, or was copied or moved there.

A copy has the original's pid files, addresses and container records. Until ``up`` has given it its own
(:mod:`cluster.operations.lifecycle.relocation`), nothing may act on them. Earlier versions wrote no ``location`` file;
for their directories the place is inferred from the pid files, or else from another directory with the same CA and API
port.

Every command imports this module, so it imports little.
"""

import json
import os

from minik8s.util.host import roots

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

#: The file in a cluster's directory that holds the path at which the cluster last ran.
LOCATION = "location"
#: Symlinks from each reserved subnet's number to the directory of its cluster.
SUBNET_RESERVATIONS = "/run/mk8s-subnets"
#: The server in the kubeconfigs of a restored, copied or moved cluster, until it has a port of its own. It has the CA
#: of its original, so a client would trust that one. No name in the domain ``invalid`` resolves (RFC 6761).
NO_SERVER = "https://run-mk8s-up-first.invalid"
_SUPERVISOR_MODULES = {b"minik8s.cluster.supervisor", b"minik8s.cluster.machines.supervisor"}


def former(directory: str | os.PathLike[str]) -> str:
    """Return the other path at which the cluster in ``directory`` last ran; empty if it ran here or that is unknown."""
    location = _last_location(directory)
    return "" if _is_same(location, directory) else location


def is_known(directory: str | os.PathLike[str]) -> bool:
    """Return whether it is known where the cluster last ran. If not, ``directory`` may be an unrecognized copy."""
    return bool(_last_location(directory))


def _last_location(directory: str | os.PathLike[str]) -> str:
    recorded = _recorded(directory)
    if _is_same(recorded, directory):
        return recorded
    named = _named_by_pid_files(directory)  # stored by <= 0.1.0, which may have run it here since
    if _is_same(named, directory):
        return named
    return recorded or named or _with_same_identity(directory)


def original(directory: str | os.PathLike[str]) -> str:
    """Return the directory of the cluster that ``directory`` is a copy of; empty unless it is a copy that never ran."""
    path = former(directory)
    if not path:
        return ""
    try:
        os.stat(os.path.join(path, "run"))
    except PermissionError:
        return path
    except OSError:
        return ""  # it was moved
    return path


def _is_same(path: str, directory: str | os.PathLike[str]) -> bool:
    try:
        return os.path.samefile(path, directory)
    except OSError:
        return False


def _recorded(directory: str | os.PathLike[str]) -> str:
    path = os.fsdecode(read_or_empty(os.path.join(directory, LOCATION)))
    is_whole = path.startswith("/") and path.endswith("\n") and "\0" not in path
    return path.removesuffix("\n") if is_whole else ""


def _named_by_pid_files(directory: str | os.PathLike[str]) -> str:
    """Return the directory in the components' command lines; empty for a cluster that was stopped in order."""
    run = os.path.join(directory, "run")
    for name in _list(run):
        if not name.endswith(".pid"):
            continue
        command = _read_json(os.path.join(run, name)).get("command", ())
        for flag, separator in (("--data-dir=", "/etcd/"), ("--kubeconfig=", "/kubeconfigs/")):
            for argument in command:
                if argument.startswith(flag) and separator in argument:
                    return str(argument.removeprefix(flag).rpartition(separator)[0])
    return ""


def _with_same_identity(directory: str | os.PathLike[str]) -> str:
    """Return the directory, perhaps this one, by which the machine knows a cluster with the same CA and API port.

    That is a running supervisor's, the one that has reserved the subnet, or the neighbour whose name is in the spec.
    """
    identity = _identity(directory)
    if identity is None:
        return ""
    spec = _read_spec(directory)
    candidates = supervised_directories()
    reservation = f"{SUBNET_RESERVATIONS}/{spec.get('slot')}"
    if os.path.exists(reservation):
        candidates.append(os.path.realpath(reservation))
    namesake = os.path.join(os.path.dirname(directory), str(spec.get("name")))
    if not _is_same(namesake, directory):
        candidates.append(namesake)
    return next((candidate for candidate in candidates if _identity(candidate) == identity), "")


def _identity(directory: str | os.PathLike[str]) -> tuple[bytes, int | None] | None:
    """Return a cluster's CA certificate and API port, which decide where its kubeconfig leads; None without them."""
    authority = read_or_empty(os.path.join(directory, "pki", "ca.crt"))
    ports = _read_spec(directory).get("ports") if authority else None
    return (authority, ports.get("apiserver-0")) if isinstance(ports, dict) else None


def _read_spec(directory: str | os.PathLike[str]) -> dict[str, Any]:
    return next(filter(None, (_read_json(os.path.join(directory, name)) for name in roots.SPEC_FILES)), {})


def api_server(directory: str | os.PathLike[str]) -> dict[str, Any]:
    """Return the address and CA in the kubeconfig that ``up`` last wrote for its own use; empty if there is none."""
    entries = _read_json(os.path.join(directory, "kubeconfigs", "mk8s")).get("clusters") or [{}]
    return dict(entries[0].get("cluster", {}))


def running_twin(directory: str | os.PathLike[str]) -> str:
    """Return the running cluster that has this stopped one's CA and address, and so would answer for it; or "".

    Two restores of one backup are such twins if they are in different ``MK8S_HOME``, and take turns on the same port.
    """
    supervisor = _read_json(os.path.join(directory, "run", "supervisor.pid")).get("pid", 0)
    if supervised_directory(supervisor) or not (server := api_server(directory)):
        return ""
    others = (other for other in supervised_directories() if not _is_same(other, directory))
    return next((other for other in others if api_server(other) == server), "")


def supervised_directories() -> list[str]:
    """Return the directories of the clusters whose supervisor is running; none on a system without ``/proc``."""
    pids = map(int, filter(str.isdecimal, _list("/proc")))
    return list(filter(None, map(supervised_directory, pids)))


def supervised_directory(pid: int) -> str:
    """Return the directory with which a supervisor or its guard was started; empty for any other process."""
    arguments = read_or_empty(f"/proc/{pid}/cmdline").rstrip(b"\0").split(b"\0")
    return os.fsdecode(arguments[-1]) if _SUPERVISOR_MODULES.intersection(arguments) else ""


def _list(directory: str) -> list[str]:
    return sorted(os.listdir(directory)) if os.access(directory, os.R_OK) else []


def read_or_empty(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError:
        return b""


def _read_json(path: str) -> dict[str, Any]:
    """Return the JSON object in a file; an empty one if the file is missing or damaged."""
    try:
        content = json.loads(read_or_empty(path))
    except ValueError:
        return {}
    return content if isinstance(content, dict) else {}
