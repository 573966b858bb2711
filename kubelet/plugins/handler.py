"""A plugin's registration info, and the interface of its handler."""

from typing import NamedTuple, Protocol


class PluginError(Exception):
    """A plugin cannot be registered or called."""


class PluginInfo(NamedTuple):
    """A plugin's GetInfo response.

    ``type`` is CSIPlugin, DRAPlugin or DevicePlugin; ``endpoint`` is its socket's path as the plugin sees it.
    """

    type: str
    name: str
    endpoint: str
    versions: tuple[str, ...]


class PluginHandler(Protocol):
    """Registers and deregisters the plugins of one type."""

    async def register_plugin(self, info: PluginInfo) -> None:
        """Register a new or restarted plugin. Raises PluginError, ApiError, TransportError or OSError."""

    async def deregister_plugin(self, name: str) -> None:
        """Deregister a plugin whose last socket has disappeared."""


class DriverError(PluginError):
    """A call to a driver failed. The message is formatted as Go's gRPC client formats it."""

    #: Whether the driver has answered that the call failed. Otherwise it may still be carrying the call out.
    is_final = False
    #: The name of the gRPC status code, if there is one.
    code = ""
