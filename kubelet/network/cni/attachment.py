"""Persists each sandbox's CNI attachment, because ``DEL`` must repeat the arguments of ``ADD``, even after a restart or
a config change.

The record is written before the first ``ADD`` and removed after the last ``DEL``.
"""

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import orjson

from minik8s.componentbase.host import statefile
from minik8s.kubelet.network.cni import plugin
from minik8s.kubelet.network.cni.configuration import Configuration, offered
from minik8s.kubelet.network.cni.plugin import PluginError


@dataclass(slots=True)
class Attachment:
    """The state needed to call CNI ``ADD`` and ``DEL`` for one sandbox. Its methods block.

    ``programs`` lists the directories of the plugin binaries.
    ``namespace`` is the path of the sandbox's network namespace.
    ``pod`` is the value of ``CNI_ARGS``.
    ``told`` holds the capability arguments (``runtimeConfig``), such as port mappings.
    """

    sandbox: str
    network: Configuration
    programs: list[str]
    namespace: str
    inode: int  # of the namespace, to detect pid reuse
    pod: str
    told: dict[str, Any]
    result: Any = None
    ip: str = ""
    lock: threading.Lock = field(default_factory=threading.Lock)  # ADD and DEL of a sandbox never overlap

    def add(self, file: Path) -> None:
        with self.lock:
            self._save(file)
            result = None
            for settings in self.network.plugins:
                result = self._call("ADD", settings, result, self.namespace)
            self.result, self.ip = result, plugin.address(result)
            self._save(file)

    def delete(self, file: Path) -> None:
        with self.lock, self._netns_path_for_del() as namespace:
            if file.exists():
                for settings in reversed(self.network.plugins):
                    self._call("DEL", settings, self.result, namespace)
                statefile.remove(file)

    def _call(self, command: str, settings: dict[str, Any], previous: Any, namespace: str) -> Any:
        told = {name: self.told[name] for name in offered(settings) if name in self.told}
        given = {key: value for key, value in settings.items() if key != "capabilities"}
        given |= {"name": self.network.name, "cniVersion": self.network.version}
        given |= {"runtimeConfig": told} if told else {}
        given |= {"prevResult": previous} if previous is not None else {}
        variables = {
            "CNI_CONTAINERID": self.sandbox,
            "CNI_NETNS": namespace,
            "CNI_IFNAME": plugin.INTERFACE,
            "CNI_ARGS": self.pod,
        }
        return plugin.call(command, given, self.programs, variables)

    @contextmanager
    def _netns_path_for_del(self) -> Iterator[str]:
        """Yield the value for ``CNI_NETNS`` in a ``DEL``: a path to the sandbox's network namespace that stays valid
        during the block, or "" if the namespace no longer exists, as the CNI specification requires.
        """
        try:
            held = os.open(self.namespace, os.O_RDONLY | os.O_CLOEXEC)
        except OSError:
            yield ""
            return
        try:
            yield f"/proc/{os.getpid()}/fd/{held}" if os.fstat(held).st_ino == self.inode else ""
        finally:
            os.close(held)

    def _save(self, file: Path) -> None:
        kept = {name: getattr(self, name) for name in self.__slots__ if name != "lock"}
        statefile.save(file, orjson.dumps(kept))


def _decode(data: bytes) -> Attachment:
    found = orjson.loads(data)
    return Attachment(**{**found, "network": Configuration(**found["network"])})


def load(directory: Path) -> dict[str, Attachment]:
    directory.mkdir(parents=True, exist_ok=True, mode=0o700)
    found = [statefile.load(file, _decode) for file in directory.glob("*.json")]
    return {attachment.sandbox: attachment for attachment in found if attachment is not None}


def purge(state_dir: Path) -> list[str]:
    """Call ``DEL`` for all of a node's leftover attachments, so that plugins release their addresses. Return one
    message per failure.
    """
    problems = []
    if (state_dir / "cni").is_dir():
        for sandbox, attachment in load(state_dir / "cni").items():
            try:
                attachment.delete(state_dir / "cni" / f"{sandbox}.json")
            except (PluginError, OSError) as error:
                problems.append(f"network of sandbox {sandbox[:12]}: {error}")
    return problems
