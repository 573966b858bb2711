"""What a pod really listens on, as its kubelet reports it, and whether a connection to a port is accepted. Pure."""

from collections.abc import Iterable
from ipaddress import ip_address
from typing import NamedTuple, override

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording


class Socket(NamedTuple):
    """One end of a socket."""

    protocol: str
    address: str
    port: int

    @override
    def __str__(self) -> str:
        host = f"[{self.address}]" if ":" in self.address else self.address
        return f"{host}:{self.port}/{self.protocol}"

    def accepts(self, ip: str) -> bool:
        """Return whether this listener gets what is sent to ``ip``. One on ``::`` normally takes IPv4 too."""
        return self.address in (ip, "::") or (self.address == "0.0.0.0" and ":" not in ip)

    @property
    def is_loopback(self) -> bool:
        """Whether only the pod itself can reach this address."""
        return ip_address(self.address).is_loopback


class Sockets(NamedTuple):
    """A pod's listening sockets, and the remote ends of the connections that it is waiting to open."""

    listening: tuple[Socket, ...] = ()
    connecting: tuple[Socket, ...] = ()

    @classmethod
    def from_json(cls, data: Object) -> Sockets:
        """Read the kubelet's answer. Raises KeyError, TypeError or ValueError if it is something else."""

        def read(entries: Iterable[Object]) -> tuple[Socket, ...]:
            return tuple(
                sorted({Socket(e["protocol"], str(ip_address(e["address"])), int(e["port"])) for e in entries})
            )

        return cls(read(data["listening"]), read(data["connecting"]))

    def on_port(self, port: int, protocol: str) -> list[Socket]:
        """Return the listeners on a port, at any address."""
        return [socket for socket in self.listening if (socket.port, socket.protocol) == (port, protocol)]

    def accepting(self, ip: str, port: int, protocol: str) -> Socket | None:
        """Return the listener that gets what is sent to an address and port, if there is one."""
        return next((socket for socket in self.on_port(port, protocol) if socket.accepts(ip)), None)

    def ports(self, ip: str, protocol: str) -> list[int]:
        """Return the ports at which the address ``ip`` accepts a protocol."""
        return sorted({socket.port for socket in self.listening if socket.protocol == protocol and socket.accepts(ip)})

    def describe(self) -> str:
        """Return the listeners as the object of "listens on"."""
        return wording.some(self.listening, 8) or "no port"
