"""Generates a pod's ``/etc/hosts`` and ``resolv.conf`` and reads local seccomp profiles, for all runtimes."""

from pathlib import Path
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import criapi, nodeview
from minik8s.util.formats import gostructs

_PROFILE_SIZE = 1 << 20  # Docker's default profile has 15 kB
_FILTER = gostructs.fields("caps", "arches", "minKernel")
_ARGUMENT = gostructs.fields("index", "op", "value", "valueTwo")
_SYSCALL = gostructs.fields("name", "names", "action", "errnoRet", args=[_ARGUMENT], includes=_FILTER, excludes=_FILTER)
_PROFILE = gostructs.fields(
    "defaultAction",
    "defaultErrnoRet",
    "architectures",
    archMap=[gostructs.fields("architecture", "subArchitectures")],
    syscalls=[_SYSCALL],
)


def of_host(path: str) -> str:
    """Return a host file's contents, or "" if it is missing. Pods get a copy, since they may write to it."""
    try:
        return nodeview.find(path).read_text(errors="surrogateescape")
    except FileNotFoundError:
        return ""


def resolv_conf(dns: criapi.DNSConfig) -> str:
    """Render a pod's ``resolv.conf``; with an empty DNS config, return the host's."""
    if not (dns.servers or dns.searches or dns.options):
        return of_host("/etc/resolv.conf")
    lines = [f"search {' '.join(dns.searches)}"] if dns.searches else []
    lines += [f"nameserver {server}" for server in dns.servers]
    lines += [f"options {' '.join(dns.options)}"] if dns.options else []
    return "\n".join(lines) + "\n"


def hosts(hostname: str, ip: str) -> str:
    """Render ``/etc/hosts`` for a pod whose kubelet supplies none. ``ip`` holds comma-separated addresses."""
    lines = ["127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost ip6-loopback"]
    lines += [f"{address}\t{hostname}" for address in ip.split(",") if address and hostname]
    return "\n".join(lines) + "\n"


def read_profile(path: str) -> dict[str, Any]:
    """Read a ``Localhost`` seccomp profile. Raises :class:`RuntimeServiceError`."""
    try:
        with Path(path).open("rb") as file:
            profile = gostructs.loads(file.read(_PROFILE_SIZE), _PROFILE)
    except OSError as error:
        raise RuntimeServiceError(
            f"cannot load seccomp profile {path!r}: {(error.strerror or str(error)).lower()}"
        ) from error
    except ValueError as error:
        raise RuntimeServiceError(f"cannot load seccomp profile {path!r}: it is not JSON") from error
    if not isinstance(profile, dict):
        raise RuntimeServiceError(f"cannot load seccomp profile {path!r}: it is not an object")
    return profile
