"""Watches ``plugins_registry`` and keeps each plugin registered for as long as its socket exists."""

import asyncio
import logging
import stat
from collections.abc import Callable, Mapping
from pathlib import Path

from minik8s.kubeclient import ApiError, TransportError
from minik8s.kubelet.inotify import GROWING, SETTLED, Watcher
from minik8s.kubelet.plugins.handler import PluginError, PluginHandler
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

_HOUR = 3600.0
_RESYNC_SECONDS = 60.0
_RETRY = Backoff(1.0, cap=30.0)


class PluginManager:
    """Registers the plugins whose sockets are in ``folder``.

    ``kinds`` maps a plugin type to a lazy factory of its handler.
    """

    def __init__(self, folder: Path, kinds: Mapping[str, Callable[[], PluginHandler]]) -> None:
        self._folder = folder
        self._handler_factories = kinds
        #: Registration socket -> (its identity at registration, plugin type, plugin name).
        self._sockets: dict[Path, tuple[object, str, str]] = {}

    async def run(self) -> None:
        """Register and deregister plugins until cancelled. Call after the node is registered."""
        self._folder.mkdir(mode=0o750, exist_ok=True)
        watcher = Watcher(self._folder / "any", GROWING)
        try:
            while not any(path.is_socket() for path in self._folder.iterdir()):
                await watcher.wait(_HOUR)
        finally:
            watcher.close()
        delays = _RETRY.delays()
        while True:
            # Watch before listing, so that no change is missed.
            watcher = Watcher(self._folder / "any", GROWING | SETTLED)
            try:
                succeeded = await self._reconcile()
                delays = _RETRY.delays() if succeeded else delays
                await watcher.wait(_RESYNC_SECONDS if succeeded else next(delays))
            finally:
                watcher.close()

    async def _reconcile(self) -> bool:
        """Register new sockets and deregister removed ones. Return whether all registrations succeeded."""
        identities = {path: identity for path in self._folder.iterdir() if (identity := _socket_identity(path))}
        stale = [path for path, (identity, *_) in self._sockets.items() if identities.get(path) != identity]
        new = [path for path, identity in identities.items() if path in stale or path not in self._sockets]
        for path in stale:
            await self._unregister(path, replaced=path in identities)
        return all(await asyncio.gather(*(self._register(path, identities[path]) for path in new)))

    async def _register(self, socket: Path, identity: object) -> bool:
        """Hand the plugin at ``socket`` to its type's handler and notify it. Return whether it is registered."""
        # Import grpc only on nodes that have a plugin.
        from minik8s.kubelet.plugins.client import RegistrationClient  # noqa: PLC0415

        plugin = RegistrationClient(socket)
        try:
            info = await plugin.info()
            try:
                if info.type not in self._handler_factories:
                    raise PluginError(f"no handler registered for plugin type: {info.type}")
                await self._handler_factories[info.type]().register_plugin(
                    info._replace(endpoint=info.endpoint or str(socket))
                )
            except (PluginError, ApiError, TransportError, OSError) as error:
                await plugin.notify_status(error_text(error))
                raise
            self._sockets[socket] = identity, info.type, info.name
            await plugin.notify_status()
        except (PluginError, ApiError, TransportError, OSError) as error:
            log.warning("plugin %s: %s", socket.name, error_text(error))
            return False
        finally:
            await plugin.close()
        return True

    async def _unregister(self, socket: Path, *, replaced: bool) -> None:
        """Forget a registration socket that has disappeared, and deregister its plugin.

        The plugin stays registered if it has another socket, or if it is ``replaced`` by a new one at the same path.
        """
        _, kind, name = self._sockets.pop(socket)
        if not replaced and (kind, name) not in [known[1:] for known in self._sockets.values()]:
            await self._handler_factories[kind]().deregister_plugin(name)


def _socket_identity(path: Path) -> object:
    """Return a value that changes when the socket is recreated, or None if the path is not a socket."""
    try:
        info = path.lstat()
    except FileNotFoundError:
        return None
    return (info.st_ino, info.st_mtime_ns) if stat.S_ISSOCK(info.st_mode) else None
