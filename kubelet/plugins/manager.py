"""The sockets in ``plugins_registry``: who puts one there is asked who he is, and known as long as it stays."""

import asyncio
import logging
import stat
from collections.abc import Callable, Mapping
from pathlib import Path

from minik8s.componentbase.backoff import Backoff
from minik8s.kubeclient import ApiError, TransportError
from minik8s.kubelet.inotify import GROWING, SETTLED, Watcher
from minik8s.kubelet.plugins.handler import PluginError, PluginHandler

log = logging.getLogger(__name__)

_HOUR, _RESYNC_SECONDS = 3600.0, 60.0
_RETRY = Backoff(1.0, cap=30.0)


class PluginManager:
    """``kinds``: who knows the plugins of a type, made with the first of them."""

    def __init__(self, folder: Path, kinds: Mapping[str, Callable[[], PluginHandler]]) -> None:
        self._folder, self._kinds = folder, kinds
        #: By the registration socket: what it was when it was asked, the plugin's type and its name.
        self._sockets: dict[Path, tuple[object, str, str]] = {}

    async def run(self) -> None:
        """Never returns. The Node is there."""
        self._folder.mkdir(mode=0o750, exist_ok=True)
        watcher = Watcher(self._folder / "any", GROWING)
        try:
            while not any(path.is_socket() for path in self._folder.iterdir()):
                await watcher.wait(_HOUR)
        finally:
            watcher.close()
        delays = _RETRY.delays()
        while True:
            # Watched before it is looked at, so that no change falls in between.
            watcher = Watcher(self._folder / "any", GROWING | SETTLED)
            try:
                done = await self._reconcile()
                delays = _RETRY.delays() if done else delays
                await watcher.wait(_RESYNC_SECONDS if done else next(delays))
            finally:
                watcher.close()

    async def _reconcile(self) -> bool:
        """Whether all who are there are registered."""
        found = {path: born for path in self._folder.iterdir() if (born := _socket_identity(path))}
        gone = [path for path, (born, *_) in self._sockets.items() if found.get(path) != born]
        new = [path for path, born in found.items() if path in gone or path not in self._sockets]
        for path in gone:
            await self._unregister(path, again=path in found)
        return all(await asyncio.gather(*(self._register(path, found[path]) for path in new)))

    async def _register(self, socket: Path, born: object) -> bool:
        from minik8s.kubelet.plugins.client import RegistrationClient  # grpc is for nodes that have a plugin

        plugin = RegistrationClient(socket)
        try:
            info = await plugin.info()
            try:
                if info.type not in self._kinds:
                    raise PluginError(f"no handler registered for plugin type: {info.type}")
                await self._kinds[info.type]().register_plugin(info._replace(endpoint=info.endpoint or str(socket)))
            except (PluginError, ApiError, TransportError, OSError) as error:
                await plugin.notify_status(f"{error or type(error).__name__}")
                raise
            self._sockets[socket] = born, info.type, info.name
            await plugin.notify_status()
        except (PluginError, ApiError, TransportError, OSError) as error:
            log.warning("plugin %s: %s", socket.name, error or type(error).__name__)
            return False
        finally:
            await plugin.close()
        return True

    async def _unregister(self, socket: Path, *, again: bool) -> None:
        """``again``: there is a new socket of that name, whose driver takes over."""
        _, kind, name = self._sockets.pop(socket)
        if not again and (kind, name) not in [known[1:] for known in self._sockets.values()]:
            await self._kinds[kind]().deregister_plugin(name)


def _socket_identity(path: Path) -> object:
    """Differs when a driver has come back; None for what is no socket."""
    try:
        found = path.lstat()
    except FileNotFoundError:
        return None
    return (found.st_ino, found.st_mtime_ns) if stat.S_ISSOCK(found.st_mode) else None
