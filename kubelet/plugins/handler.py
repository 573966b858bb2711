"""What a plugin says of itself, and who takes it."""

from typing import NamedTuple, Protocol


class PluginError(Exception):
    """Why a plugin cannot be one of this node."""


class PluginInfo(NamedTuple):
    """``type`` is CSIPlugin or DRAPlugin, ``endpoint`` the driver's own name for its socket."""

    type: str
    name: str
    endpoint: str
    versions: tuple[str, ...]


class PluginHandler(Protocol):
    """Those of one type."""

    async def register_plugin(self, info: PluginInfo) -> None:
        """One has come, or has come back. Raises Refused, ApiError, TransportError and OSError."""

    async def deregister_plugin(self, name: str) -> None:
        """The last of this name has gone."""
