"""Lets real programs, such as kubectl, reach a simulated API server through a TLS port on the loopback interface.

They live in real time. For a second after each exchange with one, virtual time therefore runs no faster than real
time, and while one is connected it also passes when the test does not wait. Such a run cannot be repeated exactly.
While one is attached, or may still be starting, a test's timeouts last as long in real time (``waits_for_program``).
"""

# The classes of this module work on each other, as the two ends of a connection.
# ruff: noqa: SLF001

import asyncio
import contextlib
import functools
import os
import queue
import ssl
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, override
from urllib.parse import urlsplit

from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request
from minik8s.simulation.errors import Violation
from minik8s.simulation.simulation import Simulation
from minik8s.testing.background import BackgroundLoop
from minik8s.util.host import system

_PACED_SECONDS = 1.0
_STEP_SECONDS = 0.005


class Bridge:
    """A real listener at ``url`` that forwards to the simulated API server, until ``close``.

    Only the holder of ``kubeconfig``, a file in ``folder``, can use it.
    """

    def __init__(self, simulation: Simulation, folder: Path) -> None:
        self._simulation = simulation
        self._process = simulation.new_process("bridge")
        self._inbox: queue.SimpleQueue[Callable[[], object]] = queue.SimpleQueue()
        self._awake = asyncio.Event()
        self._paced_until = 0.0
        self._outside: set[_ProgramConnection] = set()
        self._connected = threading.Event()
        self._closed = False
        self._real_loop = BackgroundLoop()
        pki = _certificates(folder / "pki")
        self._server = self._real_loop.run(self._listen(pki))
        self.url = f"https://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        self.kubeconfig = folder / "kubeconfig"
        document = kubeconfig.render(kubeconfig.Access("simulation", self.url, "admin", "admin"), pki)
        # The certificate opens the bridge, and the token identifies the user to the API server behind it.
        document["users"][0]["user"]["token"] = simulation.client.config.token
        kubeconfig.save(self.kubeconfig, document)
        self._process.spawn(self._pace())
        self._driver = threading.Thread(target=self._drive, name="mk8s-simulation", daemon=True)
        self._driver.start()
        self._initial_threads_and_children = _threads_and_children()

    def waits_for_program(self, deadline: float) -> bool:
        """Return whether a wait that has timed out in virtual time should go on, for the sake of a real program.

        It should while a program is attached and the real ``deadline`` has not passed; virtual time then keeps pace
        with real time for the next second. A program is attached while it is connected. Before that it can only be
        seen as a new thread or child process.
        """
        if time.monotonic() >= deadline:
            return False
        is_attached = self._outside or _threads_and_children() - self._initial_threads_and_children
        if not is_attached:
            return False
        self._simulation.loop.call_soon_threadsafe(self._wake, context=self._process.context())
        return True

    async def _listen(self, pki: Pki) -> asyncio.Server:
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=pki.certificate("ca"))
        context.load_cert_chain(pki.certificate("server"), pki.key("server"))
        context.verify_mode = ssl.CERT_REQUIRED
        return await asyncio.get_running_loop().create_server(
            lambda: _ProgramConnection(self), "127.0.0.1", 0, ssl=context
        )

    def close(self) -> None:
        """Close the port and its connections."""
        self._real_loop.run(self._stop_driver())
        self._driver.join()
        self._real_loop.run(self._close_connections())
        self._real_loop.close()

    async def _stop_driver(self) -> None:
        """Tell the driver thread to exit. On the real loop, this cannot race with ``connection_lost``."""
        self._closed = True
        self._connected.set()

    async def _close_connections(self) -> None:
        self._server.close()
        for outside in list(self._outside):
            outside.transport.abort()
        await asyncio.sleep(0)

    def _submit(self, action: Callable[[], object]) -> None:
        """Run an action inside the simulation. Call from the real loop's thread."""
        self._inbox.put(action)
        self._simulation.loop.call_soon_threadsafe(self._wake, context=self._process.context())

    def _wake(self) -> None:
        """Make virtual time keep pace with real time for the next second."""
        self._paced_until = self._simulation.loop.now + _PACED_SECONDS
        self._awake.set()

    async def _pace(self) -> None:
        """Perform the submitted actions. Blocking on the queue is what holds virtual time back."""
        while True:
            await self._awake.wait()
            self._awake.clear()
            while self._simulation.loop.now < self._paced_until:
                try:
                    self._inbox.get(timeout=_STEP_SECONDS)()
                except queue.Empty:
                    await asyncio.sleep(_STEP_SECONDS)

    def _drive(self) -> None:
        """Run the simulation in short steps while a program is connected, whenever the test does not run it."""
        while self._connected.wait() and not self._closed:
            began = time.monotonic()
            try:
                self._simulation.run(asyncio.sleep(2 * _STEP_SECONDS))
            except Violation as violation:
                self._simulation.defer(violation)
            time.sleep(max(0.001, began + 2 * _STEP_SECONDS - time.monotonic()))


class _ProgramConnection(asyncio.Protocol):
    """A real program's connection. It runs on the real loop."""

    transport: Any

    def __init__(self, bridge: Bridge) -> None:
        self._bridge = bridge
        self._loop = asyncio.get_running_loop()
        self._inside = _ServerConnection(bridge, self)

    @override
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport
        self._bridge._outside.add(self)
        self._bridge._connected.set()
        self._bridge._submit(lambda: self._bridge._process.spawn(self._inside.connect()))

    @override
    def data_received(self, data: bytes) -> None:
        self._bridge._submit(functools.partial(self._inside.send, data))

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        bridge = self._bridge
        bridge._outside.discard(self)
        if not bridge._outside and not bridge._closed:
            bridge._connected.clear()
        bridge._submit(functools.partial(self._inside.send, None))

    def send(self, data: bytes | None) -> None:
        """Write to the program, or with None close the connection. Call from any thread."""
        with contextlib.suppress(RuntimeError):  # the bridge is closed
            self._loop.call_soon_threadsafe(_forward, self.transport, data)


class _ServerConnection(asyncio.Protocol):
    """The connection to the API server on behalf of a real program. It runs in the simulation."""

    def __init__(self, bridge: Bridge, outside: _ProgramConnection) -> None:
        self._bridge = bridge
        self._outside = outside
        self._transport: Any = None
        self._pending: list[bytes | None] = []

    async def connect(self) -> None:
        server = urlsplit(self._bridge._simulation.client.config.server)
        try:
            self._transport, _ = await self._bridge._process.connect(
                lambda: self, server.hostname or "", server.port or 0
            )
        except OSError:
            self._outside.send(None)
            return
        for data in self._pending:
            self.send(data)

    def send(self, data: bytes | None) -> None:
        """Write to the API server, or with None close the connection."""
        if self._transport is None:
            self._pending.append(data)
        else:
            _forward(self._transport, data)

    @override
    def data_received(self, data: bytes) -> None:
        self._bridge._wake()
        self._outside.send(data)

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self._outside.send(None)


def _threads_and_children() -> set[object]:
    """Return this process's Python threads, and the IDs of its child processes."""
    return {*threading.enumerate(), *system.children(os.getpid())}


def _forward(transport: asyncio.Transport, data: bytes | None) -> None:
    if data is None:
        transport.close()
    elif not transport.is_closing():
        transport.write(data)


def _certificates(folder: Path) -> Pki:
    pki = Pki(folder)
    pki.authority("ca", "mk8s-simulation-bridge")
    pki.ensure(Request("server", "simulation", sans=("127.0.0.1", "localhost"), server=True))
    pki.ensure(Request("admin", "kubernetes-admin", client=True))
    return pki
