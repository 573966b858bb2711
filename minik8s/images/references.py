"""Parses image references as Docker and containerd do: ``nginx`` is ``docker.io/library/nginx:latest``."""

import ipaddress
import re
from dataclasses import dataclass
from typing import override

from minik8s.images.errors import RuntimeServiceError

_DOMAIN = re.compile(r"(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(?::[0-9]+)?")
_PATH = re.compile(r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*(?:/[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*)*")
_TAG = re.compile(r"\w[\w.-]{0,127}", re.ASCII)
_PORT = re.compile(r":[0-9]+$")
DIGEST = re.compile(r"sha256:[0-9a-f]{64}")


class InvalidReference(RuntimeServiceError, ValueError):
    """Not an image name (InvalidImageName for the kubelet)."""


@dataclass(frozen=True, slots=True)
class Reference:
    """A normalised image name. It has a tag, a digest or both."""

    registry: str  # as users write it: docker.io
    repository: str
    tag: str = ""
    digest: str = ""

    @property
    def name(self) -> str:
        return f"{self.registry}/{self.repository}"

    @override
    def __str__(self) -> str:
        tag = f":{self.tag}" if self.tag else ""
        return f"{self.name}{tag}" + (f"@{self.digest}" if self.digest else "")

    @property
    def tagged(self) -> str:
        """The reference as ``name:tag``, or "" if it has only a digest."""
        return f"{self.name}:{self.tag}" if self.tag else ""

    @property
    def host(self) -> str:
        """The host name of the registry's API."""
        return "registry-1.docker.io" if self.registry == "docker.io" else self.registry

    @property
    def local(self) -> bool:
        """Whether the registry is on loopback, and so may use plain HTTP, as in Docker."""
        return is_loopback(self.host)


def parse(text: str) -> Reference:
    """Parse and normalise an image name. Raises :class:`InvalidReference`."""
    rest, at, digest = text.partition("@")
    if at and not DIGEST.fullmatch(digest):
        raise _invalid(text)
    path, colon, tag = rest.rpartition(":")
    if not colon or "/" in tag:
        path = rest
        tag = ""
    elif not _TAG.fullmatch(tag):
        raise _invalid(text)
    first, slash, remainder = path.partition("/")
    looks_like_host = "." in first or ":" in first or first == "localhost" or first != first.lower()
    if slash and looks_like_host:
        registry = first
        repository = remainder
    else:
        registry = "docker.io"
        repository = path
    if registry in ("index.docker.io", "registry-1.docker.io"):
        registry = "docker.io"
    if registry == "docker.io" and "/" not in repository:
        repository = f"library/{repository}"
    if repository != repository.lower():
        raise _invalid(text, f": repository name ({repository}) must be lowercase")
    if not _DOMAIN.fullmatch(registry) or not _PATH.fullmatch(repository):
        raise _invalid(text)
    if not tag and not digest:
        tag = "latest"
    return Reference(registry, repository, tag, digest)


def try_parse(text: str) -> Reference | None:
    try:
        return parse(text)
    except InvalidReference:
        return None


def _invalid(text: str, detail: str = "") -> InvalidReference:
    return InvalidReference(f'couldn\'t parse image name "{text}": invalid reference format{detail}')


def is_loopback(server: str) -> bool:
    """Return whether ``host[:port]`` is on loopback."""
    host = _PORT.sub("", server).strip("[]")
    try:
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:  # a name, also one that begins like an address
        return False
