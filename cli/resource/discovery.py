"""What a server serves, and the file that remembers it from one command to the next."""

import binascii
import contextlib
import os
import time
from typing import NamedTuple

from minik8s.componentbase import jsontext
from minik8s.componentbase.kubeconfig import Config
from minik8s.kubeclient.rest import Client, ResourceClient

#: As long as kubectl.
_SECONDS = 6 * 3600


class ApiResource(NamedTuple):
    """One served resource; ``subresources`` are names such as ``scale``."""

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
        """How kubectl names the type before a slash: ``pod``, ``deployment.apps``."""
        return f"{self.singular}.{self.group}" if self.group else self.singular

    def at(self, client: Client) -> ResourceClient:
        return client.resource(self.api_version, self.plural)

    def in_namespace(self, namespace: str | None) -> str | None:
        return namespace if self.namespaced else None


class DiscoveryCache:
    """One server's file. Its name tells clusters apart that had the same address one after the other.

    ``folder`` is kubectl's for such things. What cannot be read or written there is asked for every time.
    """

    def __init__(self, folder: str, config: Config) -> None:
        address = config.server.rpartition("//")[2].replace(":", "_").replace("/", "_")
        self._path = os.path.join(folder, "mk8s", f"{address}-{binascii.crc32(config.ca):08x}.json")

    def load(self) -> list[ApiResource]:
        """Empty when nothing is known, or only what is too old."""
        try:
            if time.time() - os.stat(self._path).st_mtime > _SECONDS:
                return []
            with open(self._path, "rb") as file:
                rows = jsontext.loads(file.read())
            return [ApiResource(*row[:6], *map(tuple, row[6:])) for row in rows]
        except (OSError, ValueError, TypeError):
            return []

    def save(self, resources: list[ApiResource]) -> None:
        new = f"{self._path}.{os.getpid()}"
        with contextlib.suppress(OSError):
            os.makedirs(os.path.dirname(self._path), mode=0o750, exist_ok=True)
            with open(new, "wb") as file:
                file.write(jsontext.dumps([list(resource) for resource in resources]))
            os.utime(new, (time.time(),) * 2)  # the disk may be another machine's, with a clock of its own
            os.replace(new, self._path)
            self._forget_others()

    def _forget_others(self) -> None:
        """What is too old is of clusters that have gone, most of it."""
        with os.scandir(os.path.dirname(self._path)) as entries:
            old = [entry.path for entry in entries if time.time() - entry.stat().st_mtime > _SECONDS]
        for path in old:
            os.unlink(path)
