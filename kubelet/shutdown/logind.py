"""systemd-logind, over D-Bus: holds the machine's shutdown up and says when one begins.

https://systemd.io/INHIBITOR_LOCKS describes the protocol. Every call waits for its answer, so it is made in a thread.
"""

import asyncio
from collections import deque
from typing import Any

from jeepney import (
    DBusAddress,
    DBusErrorResponse,
    HeaderFields,
    MatchRule,
    Message,
    Properties,
    message_bus,
    new_method_call,
)
from jeepney.fds import FileDescriptor
from jeepney.io.blocking import DBusConnection, open_dbus_connection
from jeepney.wrappers import unwrap_msg

_NAME, _PATH, _INTERFACE = "org.freedesktop.login1", "/org/freedesktop/login1", "org.freedesktop.login1.Manager"
_MANAGER = DBusAddress(_PATH, bus_name=_NAME, interface=_INTERFACE)
_SECONDS = 5.0

#: What goes wrong with a bus: nobody there, no answer, or one that refuses.
ERRORS = (OSError, DBusErrorResponse, RuntimeError, ValueError)


class Logind:
    def __init__(self, bus: DBusConnection) -> None:
        self._bus, self._signals = bus, deque[Message]()
        self._lock: FileDescriptor | None = None
        rule = MatchRule(type="signal", interface=_INTERFACE, member="PrepareForShutdown", path=_PATH)
        self._filter = bus.filter(rule, queue=self._signals)

    @classmethod
    async def connect(cls) -> "Logind":
        """Raises one of ``ERRORS``."""
        bus = await asyncio.to_thread(open_dbus_connection, "SYSTEM", enable_fds=True)
        made = cls(bus)
        try:
            rule = MatchRule(type="signal", sender=_NAME, interface=_INTERFACE, member="PrepareForShutdown", path=_PATH)
            await made._call(message_bus.AddMatch(rule))
        except BaseException:
            made.close()
            raise
        return made

    async def _call(self, message: Message) -> Any:
        return unwrap_msg(await asyncio.to_thread(self._bus.send_and_get_reply, message, timeout=_SECONDS))

    async def max_delay(self) -> float:
        """For how many seconds it lets itself be held up."""
        return float(await self._property("InhibitDelayMaxUSec")) / 1e6

    async def is_shutting_down(self) -> bool:
        return bool(await self._property("PreparingForShutdown"))

    async def _property(self, name: str) -> Any:
        ((_, value),) = await self._call(Properties(_MANAGER).get(name))
        return value

    async def inhibit(self) -> None:
        """From now on a shutdown waits until ``release``."""
        wanted = ("shutdown", "kubelet", "Kubelet needs time to handle node shutdown", "delay")
        (lock,) = await self._call(new_method_call(_MANAGER, "Inhibit", "ssss", wanted))
        self.release()
        self._lock = lock

    def release(self) -> None:
        if self._lock is not None:
            self._lock.close()
            self._lock = None

    async def next_event(self) -> bool:
        """Waits until a shutdown begins (True) or is called off (False)."""
        while True:
            while self._signals:
                message = self._signals.popleft()
                if await self._is_from_logind(message):
                    return bool(message.body[0])
            try:
                self._bus.recv_messages(timeout=0)
            except TimeoutError:
                await self._readable()

    async def _is_from_logind(self, message: Message) -> bool:
        """Any user of the machine may send a signal to us alone, and the bus does not ask whether we wanted it."""
        (owner,) = await self._call(message_bus.GetNameOwner(_NAME))
        return bool(message.header.fields.get(HeaderFields.sender) == owner)

    async def _readable(self) -> None:
        loop, ready = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(self._bus.sock, ready.set)
        try:
            await ready.wait()
        finally:
            loop.remove_reader(self._bus.sock)

    def close(self) -> None:
        self.release()
        self._bus.close()
