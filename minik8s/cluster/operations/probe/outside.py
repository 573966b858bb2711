"""Chooses names outside the cluster that its objects already use, and compares the answers for them."""

import contextlib
import ipaddress
import socket
from collections.abc import Iterable, Iterator
from pathlib import Path

from minik8s.apimachinery.meta import Object

#: Names that no DNS server answers, or only the cluster's.
_LOCAL_SUFFIXES = (".local", ".localhost", ".svc", ".minik8s.internal", ".docker.internal")
_HOSTS = Path("/etc/hosts")


def names(pods: Iterable[Object], services: Iterable[Object]) -> list[str]:
    """Return the targets of ExternalName Services and the images' registries, unless ``/etc/hosts`` has them."""
    found = [(service["spec"].get("externalName") or "").rstrip(".") for service in services]
    found += [registry for pod in pods for registry in _registries(pod)]
    in_hosts = []
    with contextlib.suppress(OSError):
        in_hosts = _HOSTS.read_text(errors="replace").split()
    return [name for name in dict.fromkeys(found) if _is_dns_name(name) and name not in in_hosts]


def _registries(pod: Object) -> Iterator[str]:
    # An image without a registry may have been built here. Only its digest shows that it came from Docker Hub.
    images = [container["image"] for container in pod["spec"]["containers"]]
    identifiers = [status.get("imageID", "") for status in pod.get("status", {}).get("containerStatuses") or ()]
    for image in (*images, *(identifier for identifier in identifiers if "@" in identifier)):
        first, slash, _ = image.rpartition("://")[2].partition("/")
        if slash:
            yield first.partition(":")[0]


def _is_dns_name(name: str) -> bool:
    is_address = name.replace(".", "").isdecimal()
    return "." in name and not is_address and not name.endswith(_LOCAL_SUFFIXES)


def resolve(name: str) -> set[str]:
    """Return the machine's IPv4 addresses for a name; none if it does not resolve."""
    try:
        return {str(entry[4][0]) for entry in socket.getaddrinfo(f"{name}.", None, socket.AF_INET)}
    except OSError, UnicodeError:
        return set()


def agree(on_machine: set[str], in_pod: set[str]) -> bool:
    """Return whether two answers are alike. A public name may have other public addresses at each query."""
    are_public = all(ipaddress.ip_address(address).is_global for address in on_machine | in_pod)
    return bool(on_machine & in_pod) or (bool(in_pod) and are_public)
