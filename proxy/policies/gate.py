"""The proxy's end of :mod:`minik8s.api.policies.gate`, at which the kubelet waits until the rules cover a new pod."""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Collection, Sequence

from minik8s.api.policies.gate import Answer, socket_name

log = logging.getLogger(__name__)

_MAX_MESSAGE = 1024


class Gate:
    """Holds the kubelet's connections for the pods of ``node``. ``is_needed`` says whether any policy exists."""

    def __init__(self, node: str, families: Sequence[int], is_needed: Callable[[], bool]) -> None:
        self._node = node
        self._is_needed = is_needed
        self._families = families
        self._covered: dict[int, Collection[tuple[str, str]]] = {}  # of the families whose rules are written
        self._listener: socket.socket | None = None
        self._waiting: dict[socket.socket, list[str]] = {}  # the words of each one's message, once it has come

    def start(self) -> None:
        """Make new pods wait from now on."""
        if self._listener is not None:
            return
        listener = socket.socket(socket.AF_UNIX)
        try:
            listener.bind(socket_name(self._node))
        except OSError as error:
            listener.close()
            log.warning("new pods will not wait for their NetworkPolicy rules: %s", error)
            return
        listener.listen(socket.SOMAXCONN)
        listener.setblocking(False)
        asyncio.get_running_loop().add_reader(listener, self._accept, listener)
        self._listener = listener

    def stop(self, answer: Answer = Answer.NONE) -> None:
        """Stop listening, and give the pods that wait this answer."""
        self._covered.clear()
        if self._listener is not None:
            self._close(self._listener)
            self._listener = None
        for connection in list(self._waiting):
            self._answer(connection, answer)

    def stop_unless_needed(self) -> None:
        if not self._is_needed():
            self.stop(Answer.NO_POLICIES)

    def record(self, family: int, covered: Collection[tuple[str, str]]) -> None:
        """Release the pods that the rules now cover. ``covered`` has the key and the IP of each in one family."""
        self._covered[family] = covered
        self.stop_unless_needed()
        for connection in list(self._waiting):
            self._release_if_covered(connection)

    def _accept(self, listener: socket.socket) -> None:
        try:
            connection, _ = listener.accept()
        except BlockingIOError:
            return
        connection.setblocking(False)
        self._waiting[connection] = []
        asyncio.get_running_loop().add_reader(connection, self._read, connection)

    def _read(self, connection: socket.socket) -> None:
        words = connection.recv(_MAX_MESSAGE).decode(errors="replace").split()
        if words:
            self._waiting[connection] = words
            self._release_if_covered(connection)
        else:  # the kubelet has given up
            self._close(connection)

    def _release_if_covered(self, connection: socket.socket) -> None:
        if not self._waiting[connection] or len(self._covered) < len(self._families):
            return
        key, *ips = self._waiting[connection]
        by_family = {6 if ":" in ip else 4: ip for ip in ips}
        if all((key, by_family[family]) in self._covered[family] for family in by_family.keys() & self._covered.keys()):
            self._answer(connection, Answer.COVERED)

    def _answer(self, connection: socket.socket, answer: Answer) -> None:
        with contextlib.suppress(ConnectionError):  # the kubelet has given up
            connection.send(answer.value)
        self._close(connection)

    def _close(self, connection: socket.socket) -> None:
        self._waiting.pop(connection, None)
        asyncio.get_running_loop().remove_reader(connection)
        connection.close()
