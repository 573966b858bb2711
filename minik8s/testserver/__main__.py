"""Serves the sessions of one client. It imports little until it is asked, because many servers only keep a home."""

import contextlib
import os
import socket
import threading
import traceback
from functools import cached_property
from pathlib import Path
from typing import Any

from minik8s.cluster.operations.lifecycle import reaper
from minik8s.testing.channel import Channel


class _Aborted(BaseException):
    """A function of the test was interrupted."""


class _Server:
    """What all sessions share: the temporary home."""

    def __init__(self) -> None:
        self.folder: Path | None = None
        self.threads: list[threading.Thread] = []
        #: Held while the cluster starts. A half-started one cannot be removed reliably.
        self.starting = threading.Lock()

    def create_home(self) -> Path:
        self.folder, self._lock = reaper.create()
        self.threads.append(threading.Thread(target=reaper.remove_orphans, args=[self.folder.parent], daemon=True))
        self.threads[-1].start()
        return self.folder

    def remove_home(self) -> None:
        with self.starting:
            if self.folder:
                reaper.remove(self.folder)

    def end(self) -> None:
        """If the client has died, become the reaper. That ends our threads, wherever they are in an operation."""
        if self.folder and self.folder.exists():
            os.set_inheritable(self._lock.descriptor, True)
            command = reaper.command(self.folder)
            os.execv(command[0], command)
        for thread in self.threads:
            thread.join()


class _Session:
    """Runs the operations that arrive on one connection, and then ends what they have started."""

    def __init__(self, server: _Server, channel: Channel) -> None:
        self._server = server
        self._channel = channel
        self._cleanup = contextlib.ExitStack()
        self._number = 0

    def serve(self) -> None:
        with contextlib.suppress(ConnectionError), contextlib.closing(self._channel), self._cleanup:
            while True:
                request = self._channel.receive()
                self._number = request["number"]
                try:
                    reply = {"result": self._run(request["operation"], request["arguments"])}
                except (Exception, _Aborted) as error:
                    reply = {"error": _described(error)}
                self._channel.send(number=self._number, **reply)

    def _run(self, operation: str, arguments: list[Any]) -> object:
        if operation in ("create_home", "remove_home"):
            return getattr(self._server, operation)()
        with self._server.starting if operation == "start" else contextlib.nullcontext():
            return getattr(self._operations, operation)(*arguments)

    @cached_property
    def _operations(self) -> object:
        from minik8s.testserver.operations import Operations

        return Operations(self._cleanup, self._call_back)

    def _call_back(self, name: str) -> Any:
        try:
            self._channel.send(number=self._number, callback=name)
            reply = self._channel.receive()
        except ConnectionError:
            raise _Aborted from None
        if "error" in reply:
            raise RuntimeError(reply["error"])
        if "result" not in reply:
            raise _Aborted
        return reply["result"]


def _described(error: BaseException) -> dict[str, object]:
    classes = [kind.__name__ for kind in type(error).__mro__]
    return {
        "classes": classes,
        "message": str(error),
        "status": [vars(error)[name] for name in ("code", "status")] if "ApiError" in classes else [],
        "traceback": "".join(traceback.format_exception(error)),
    }


def main() -> None:
    reaper.survive_hangups()
    server = _Server()
    lifeline = socket.socket(fileno=os.dup(0))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)  # no child may read from it
    with contextlib.suppress(ConnectionError):
        while descriptors := socket.recv_fds(lifeline, 1, 1)[1]:
            os.set_inheritable(descriptors[0], False)
            session = _Session(server, Channel(socket.socket(fileno=descriptors[0])))
            threading.Thread(target=session.serve, daemon=True).start()
    server.end()
    os._exit(0)  # the client waits, and tearing down the imported modules takes a tenth of a second


if __name__ == "__main__":
    main()
