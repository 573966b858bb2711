"""Keeps the IPv4 addresses of the names that ExternalName Services point at, so that no request waits for DNS."""

import asyncio
import socket
from collections.abc import Callable, Container
from concurrent.futures import Future
from functools import partial

from minik8s.net.hostaddress import HOST_NAMES
from minik8s.util import threads
from minik8s.util.linux import netns

#: How long an answer is used, as in cluster DNS, and the pause after a failure.
_REFRESH_SECONDS = 30.0
_RETRY_SECONDS = 5.0


class ExternalNames:
    """Resolves names in the background, and calls ``changed`` with each name whose addresses have changed.

    ``host_address`` is the address of ``host.minik8s.internal``, or another name for it.
    """

    def __init__(self, changed: Callable[[str], None], host_address: str) -> None:
        self._changed = changed
        self._host_address = host_address
        self._addresses: dict[str, list[str]] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}

    def addresses(self, name: str) -> list[str]:
        """Return the addresses known so far, and follow the name from now on."""
        if name not in self._tasks:
            self._tasks[name] = asyncio.create_task(self._follow(name), name=f"resolve {name}")
        return self._addresses.get(name, [])

    def keep(self, names: Container[str]) -> None:
        """Stop following all other names."""
        for name in [name for name in self._tasks if name not in names]:
            self._tasks.pop(name).cancel()
            self._addresses.pop(name, None)

    async def _follow(self, name: str) -> None:
        host = self._host_address if name in HOST_NAMES and self._host_address else name
        while True:
            addresses = await asyncio.wrap_future(_start_lookup(host))
            if addresses is not None and addresses != self._addresses.get(name, []):
                self._addresses[name] = addresses
                self._changed(name)
            await asyncio.sleep(_REFRESH_SECONDS if addresses else _RETRY_SECONDS)


def _start_lookup(host: str) -> Future[list[str] | None]:
    """Give the lookup a thread of its own, which has the network of the thread that starts it."""
    start = partial(threads.start_daemon, partial(_resolve, host))
    # The machine's resolver may listen on its loopback, which the gateway's namespace cannot reach.
    machine = netns.machine_network()
    return machine.submit(start).result() if machine else start()


def _resolve(host: str) -> list[str] | None:
    """Return a name's addresses, or None if DNS does not answer: the last ones then stay in use."""
    try:
        answers = socket.getaddrinfo(host, None, socket.AF_INET, socket.SOCK_STREAM)
    except UnicodeError:
        return []
    except OSError as error:
        return None if error.errno == socket.EAI_AGAIN else []
    return sorted({str(address[0]) for *_, address in answers})
