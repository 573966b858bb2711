"""The API resources that a server offers, and their cache on disk. Upstream: ``client-go/discovery/cached/disk``."""

import binascii
import contextlib
import os
import time
from typing import NamedTuple

from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.rest import Client, ResourceClient
from minik8s.util.formats import jsontext

#: The cache's time to live, the same as kubectl's.
_TTL_SECONDS = 6 * 3600


class ApiResource(NamedTuple):
    """An API resource found by discovery. ``subresources`` holds names such as ``scale``."""

    group: str
    version: str
    plural: str
    singular: str
    kind: str
    namespaced: bool
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    verbs: tuple[str, ...] = ()
    subresources: tuple[str, ...] = ()

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def full_name(self) -> str:
        """The type as kubectl prints it before a slash: ``pod``, ``deployment.apps``."""
        return f"{self.kind.lower()}.{self.group}" if self.group else self.kind.lower()

    def at(self, client: Client) -> ResourceClient:
        return client.resource(self.api_version, self.plural)

    def in_namespace(self, namespace: str | None) -> str | None:
        return namespace if self.namespaced else None


class DiscoveryCache:
    """The discovery cache file of one server, below kubectl's cache directory ``folder``.

    The file name includes a checksum of the CA, because successive clusters may share an address. I/O errors count
    as a cache miss.
    """

    def __init__(self, folder: str, config: Config) -> None:
        address = config.server.rpartition("//")[2].replace(":", "_").replace("/", "_")
        self._path = os.path.join(folder, "mk8s", f"{address}-{binascii.crc32(config.ca):08x}.json")

    def load(self) -> list[ApiResource]:
        """Return the cached resources, or an empty list if the cache is missing, unreadable or expired."""
        try:
            if time.time() - os.stat(self._path).st_mtime > _TTL_SECONDS:
                return []
            with open(self._path, "rb") as file:
                rows = jsontext.loads(file.read())
            return [ApiResource(*row[:6], *map(tuple, row[6:])) for row in rows]
        except OSError, ValueError, TypeError:
            return []

    def save(self, resources: list[ApiResource]) -> None:
        temporary = f"{self._path}.{os.getpid()}"
        with contextlib.suppress(OSError):
            os.makedirs(os.path.dirname(self._path), mode=0o750, exist_ok=True)
            with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o640), "wb") as file:
                file.write(jsontext.dumps([list(resource) for resource in resources]))
            os.utime(temporary, (time.time(),) * 2)  # a network filesystem may have a different clock
            os.replace(temporary, self._path)
            self._remove_expired()

    def _remove_expired(self) -> None:
        """Delete expired cache files, most of which belong to clusters that no longer exist."""
        with os.scandir(os.path.dirname(self._path)) as entries:
            expired = [entry.path for entry in entries if time.time() - entry.stat().st_mtime > _TTL_SECONDS]
        for path in expired:
            os.unlink(path)
