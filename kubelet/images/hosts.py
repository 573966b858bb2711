"""Reads registry mirrors, CA certificates and logins from containerd's and Docker's configuration files.

``certs.d/HOST/hosts.toml`` (containerd, ``docs/hosts.md``) lists mirrors, which are tried before the registry.
Without it, the directory's certificates apply as in Docker: ``*.crt`` are CAs, ``*.cert`` and ``*.key`` the
client's. HOST is the registry in the image name, such as ``docker.io`` or ``registry.example:5000``; ``_default``
matches all others. Logins are those of ``docker login``.
"""

import logging
import os
import ssl
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import orjson

from minik8s.componentbase.auth import truststore
from minik8s.kubelet.cri.api import RuntimeServiceError
from minik8s.kubelet.images import _logins
from minik8s.kubelet.images.reference import Reference

log = logging.getLogger(__name__)

#: The first that knows a host counts. The last is a user's own, where Docker without root looks.
CERTIFICATES = ("/etc/containerd/certs.d", "/etc/docker/certs.d", "~/.config/docker/certs.d")
#: Where upstream's kubelet looks for logins.
LOGINS = ("~/.docker/config.json", "/.docker/config.json")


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
        try:
            context = truststore.client_context()
        except OSError as error:
            raise RuntimeServiceError(str(error)) from None
        if not self.verify:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        try:
            for file in self.authorities:
                context.load_verify_locations(file)
            for certificate, key in self.client:
                context.load_cert_chain(certificate, key)
        except OSError as error:  # ssl's own errors are some, too
            files = ", ".join([*self.authorities, *(certificate for certificate, _ in self.client)])
            raise RuntimeServiceError(f"certificates for {self.url} cannot be used ({files}): {error}") from None
        return context


def servers(reference: Reference) -> tuple[list[Endpoint], Endpoint | None]:
    """Return the mirrors to try first for an image, and the registry's own endpoint (None if it is not configured)."""
    for root in CERTIFICATES:
        for name in _folders(reference.registry):
            folder = Path(os.path.expanduser(root), name)
            if folder.is_dir():
                return _configured(folder, reference)
    return [], None


def _folders(registry: str) -> Iterator[str]:
    host, colon, port = registry.rpartition(":")
    if colon:
        yield f"{host}_{port}_"  # for file systems that take no colon
    yield registry
    yield "_default"


def _configured(folder: Path, reference: Reference) -> tuple[list[Endpoint], Endpoint | None]:
    try:
        text = (folder / "hosts.toml").read_text()
    except FileNotFoundError:
        return [], _certificates(folder, reference)
    try:
        settings = tomllib.loads(text)
        mirrors = [
            _endpoint(url, about, folder, mirror=True)
            for url, about in settings.get("host", {}).items()
            if {"pull", "resolve"} <= {*about.get("capabilities", ("pull", "resolve"))}
        ]
        own = {key: value for key, value in settings.items() if key not in ("host", "server")}
        if "server" not in settings and not own:
            return mirrors, None
        server = settings.get("server") or f"https://{reference.host}"
        return mirrors, _endpoint(server, own, folder, mirror=False)
    except (ValueError, TypeError, AttributeError) as error:
        raise RuntimeServiceError(f"{folder / 'hosts.toml'} cannot be used: {error}") from None


def _endpoint(url: str, about: dict[str, Any], folder: Path, *, mirror: bool) -> Endpoint:
    """Build an endpoint from one table of hosts.toml; relative paths start at ``folder``."""
    url = url.rstrip("/") if url.startswith("http") else f"https://{url.rstrip('/')}"
    if not url.endswith("/v2") and not about.get("override_path"):
        url += "/v2"
    authorities = about.get("ca", [])
    client = about.get("client", [])
    pairs = [[pair] if isinstance(pair, str) else pair for pair in ([client] if isinstance(client, str) else client)]
    headers = {
        name: value if isinstance(value, str) else ", ".join(value) for name, value in about.get("header", {}).items()
    }
    return Endpoint(
        url,
        mirror,
        tuple(str(folder / file) for file in ([authorities] if isinstance(authorities, str) else authorities)),
        tuple((str(folder / pair[0]), str(folder / pair[1]) if len(pair) > 1 else None) for pair in pairs),
        not about.get("skip_verify", False),
        headers,
    )


def _certificates(folder: Path, reference: Reference) -> Endpoint:
    """Build an endpoint from a Docker-style certificate directory."""
    authorities = tuple(str(file) for file in sorted(folder.glob("*.crt")))
    client = tuple((str(file), str(file.with_suffix(".key"))) for file in sorted(folder.glob("*.cert")))
    return Endpoint(f"https://{reference.host}/v2", authorities=authorities, client=client)


def login(registry: str) -> dict[str, str] | None:
    """Return the ``docker login`` credentials for a registry or mirror, or None. It may run a credential helper."""
    for place in LOGINS:
        try:
            config = orjson.loads(Path(os.path.expanduser(place)).read_bytes())
            if credentials := _logins.find(config, registry):
                return credentials
        except FileNotFoundError:
            continue
        except (OSError, ValueError, AttributeError, TypeError) as error:
            log.warning("%s has no usable logins: %s", place, error)
    return None
