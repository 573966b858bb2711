"""Reads registry mirrors, CA certificates and logins from containerd's and Docker's configuration files.

``certs.d/HOST/hosts.toml`` (containerd, ``docs/hosts.md``) lists mirrors, which are tried before the registry.
Without it, the directory's certificates apply as in Docker: ``*.crt`` are CAs, ``*.cert`` and ``*.key`` the
client's. HOST is the registry in the image name, such as ``docker.io`` or ``registry.example:5000``; ``_default``
matches all others. Logins are those of ``docker login`` and ``podman login``.
"""

import logging
import os
import ssl
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import Reference
from minik8s.kubelet import nodeview
from minik8s.kubelet.images.logins import sources
from minik8s.net.tls import truststore

log = logging.getLogger(__name__)

#: The first directory that has an entry for a host is used. The last is where rootless Docker looks.
CERTIFICATES = ("/etc/containerd/certs.d", "/etc/docker/certs.d", "~/.config/docker/certs.d")
LOGINS = sources.DOCKER_FILES


@dataclass(frozen=True)
class Endpoint:
    """A registry or mirror endpoint with its TLS settings. ``url`` is the root of its API."""

    url: str
    mirror: bool = False
    authorities: tuple[str, ...] = ()
    client: tuple[tuple[str, str | None], ...] = ()
    verify: bool = True
    headers: dict[str, str] = field(default_factory=dict)

    def tls(self) -> ssl.SSLContext:
        """Return a TLS context with the system's CAs and this endpoint's. Raises RuntimeServiceError."""
        try:
            context = truststore.client_context()
        except OSError as error:
            raise RuntimeServiceError(str(error)) from None
        for mounted in _mounted_authorities():
            try:
                context.load_verify_locations(mounted)
            except OSError as error:  # as in Go, the folder may hold other files
                log.debug("%s is not a CA certificate: %s", mounted, error)
        if not self.verify:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        try:
            for file in self.authorities:
                context.load_verify_locations(file)
            for certificate, key in self.client:
                context.load_cert_chain(certificate, key)
        except OSError as error:  # includes ssl.SSLError
            files = ", ".join([*self.authorities, *(certificate for certificate, _ in self.client)])
            raise RuntimeServiceError(f"certificates for {self.url} cannot be used ({files}): {error}") from None
        return context


def servers(reference: Reference) -> tuple[list[Endpoint], Endpoint | None]:
    """Return the mirrors to try first for an image, and the registry's own endpoint (None if it is not configured).

    Raises RuntimeServiceError if there are settings for the registry, but none that the user may read.
    """
    unreadable = ""
    for root in CERTIFICATES:
        for name in _folders(reference.registry):
            folder = Path(os.path.expanduser(root), name)
            try:
                # Unlike Path.is_dir, this is also false below a directory that is closed to the user.
                if os.path.isdir(nodeview.find(folder)) or nodeview.mounted_files(folder):
                    return _read_host_directory(folder, reference)
            except PermissionError as error:
                unreadable = unreadable or f"the registry settings in {folder} cannot be read ({error.strerror})"
    if unreadable:
        own = Path(CERTIFICATES[-1], reference.registry)
        raise RuntimeServiceError(f"{unreadable}: make them readable, or put your own in {own}")
    if _mounted_authorities() and not reference.local:
        return [], Endpoint(f"https://{reference.host}/v2")
    return [], None


def contacted(reference: Reference) -> list[str]:
    """Return the ``host:port`` of an image's mirrors and server. Raises RuntimeServiceError.

    The mirrors of ``_default`` are left out, unless it names the server too: that is then any host that a pod names.
    """
    mirrors, server = servers(reference)
    own = urlsplit(server.url).netloc if server else reference.host
    folders = (Path(os.path.expanduser(root), name) for root in CERTIFICATES for name in _folders(reference.registry))
    is_named = any(os.path.isdir(nodeview.find(folder)) for folder in folders if folder.name != "_default")
    if own == reference.host and not is_named:
        return [own]
    return [*(urlsplit(mirror.url).netloc for mirror in mirrors), own]


def _mounted_authorities() -> list[Path]:
    return [file for folder in truststore.FOLDERS for file in nodeview.mounted_files(folder).values()]


def _folders(registry: str) -> Iterator[str]:
    host, colon, port = registry.rpartition(":")
    if colon:
        yield f"{host}_{port}_"  # for file systems that take no colon
    yield registry
    yield "_default"


def _read_host_directory(folder: Path, reference: Reference) -> tuple[list[Endpoint], Endpoint | None]:
    """Return the mirrors and the registry's endpoint from ``hosts.toml``, or else from the folder's certificates."""
    try:
        text = nodeview.find(folder / "hosts.toml").read_text()
    except FileNotFoundError:
        return [], _certificates(folder, reference)
    try:
        settings = tomllib.loads(text)
        mirrors = [
            _endpoint(url, table, folder, mirror=True)
            for url, table in settings.get("host", {}).items()
            if {"pull", "resolve"} <= {*table.get("capabilities", ("pull", "resolve"))}
        ]
        server_table = {key: value for key, value in settings.items() if key not in ("host", "server")}
        if "server" not in settings and not server_table:
            return mirrors, None
        server = settings.get("server") or f"https://{reference.host}"
        return mirrors, _endpoint(server, server_table, folder, mirror=False)
    except (ValueError, TypeError, AttributeError) as error:
        raise RuntimeServiceError(f"{folder / 'hosts.toml'} cannot be used: {error}") from None


def _endpoint(url: str, table: dict[str, Any], folder: Path, *, mirror: bool) -> Endpoint:
    """Build an endpoint from one table of hosts.toml; relative paths start at ``folder``."""
    url = url.rstrip("/") if url.startswith("http") else f"https://{url.rstrip('/')}"
    if not url.endswith("/v2") and not table.get("override_path"):
        url += "/v2"
    authorities = _as_list(table.get("ca", []))
    pairs = [_as_list(pair) for pair in _as_list(table.get("client", []))]
    headers = {
        name: value if isinstance(value, str) else ", ".join(value) for name, value in table.get("header", {}).items()
    }
    return Endpoint(
        url,
        mirror,
        tuple(_path(folder, file) for file in authorities),
        tuple((_path(folder, pair[0]), _path(folder, pair[1]) if len(pair) > 1 else None) for pair in pairs),
        not table.get("skip_verify", False),
        headers,
    )


def _path(folder: Path, name: str) -> str:
    return str(nodeview.find(folder / name))


def _as_list(value: Any) -> Any:
    """Wrap a single string in a list, since hosts.toml allows both forms."""
    return [value] if isinstance(value, str) else value


def _certificates(folder: Path, reference: Reference) -> Endpoint:
    """Build an endpoint from a Docker-style certificate directory."""
    files = nodeview.files(folder)
    authorities = tuple(str(file) for name, file in files.items() if name.endswith(".crt"))
    stems = [name.removesuffix(".cert") for name in files if name.endswith(".cert")]
    client = tuple((_path(folder, f"{stem}.cert"), _path(folder, f"{stem}.key")) for stem in stems)
    return Endpoint(f"https://{reference.host}/v2", authorities=authorities, client=client)


def login(registry: str) -> dict[str, str] | None:
    """Return the user's first credentials for a registry or mirror, or None. It may run a credential helper."""
    return next((each.credentials for each in sources.find(sources.files(LOGINS), registry, [])), None)
