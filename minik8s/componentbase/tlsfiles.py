"""TLS with certificates that are renewed while we run: the next connection has the new files, those that are open go on.

Nobody waits for files to change. They are looked at when a connection is made, so a process without any costs nothing.
"""

import logging
import os
import ssl
from collections.abc import Callable, Iterable

log = logging.getLogger(__name__)


class TlsFiles:
    """``make`` reads ``files`` (empty names are none) into a context, and is called again when one of them is another.

    ``context``: what was made of them just now, by who had to read them anyway.
    """

    def __init__(
        self, files: Iterable[str], make: Callable[[], ssl.SSLContext], context: ssl.SSLContext | None = None
    ) -> None:
        self._files, self._make = [file for file in files if file], make
        self._seen = self._stat_files()
        self._context = context or make()

    def context(self) -> ssl.SSLContext:
        """For the next connection. Files that do not fit together, as between the writing of two, change nothing."""
        seen = self._stat_files()
        if seen != self._seen:
            self._seen = seen
            try:
                self._context = self._make()
            except Exception as error:  # whatever is wrong with them, the old ones work
                log.warning("certificates that cannot be used are left alone: %s", error)
            else:
                log.info("using the renewed certificates in %s", ", ".join(self._files))
        return self._context

    def listener(self) -> ssl.SSLContext:
        """For a server that lives long: each client meets the context of its own moment."""
        front = self._context

        def choose(connection: ssl.SSLObject, name: str | None, _: ssl.SSLContext) -> None:
            connection.context = self.context()

        front.sni_callback = choose
        return front

    def _stat_files(self) -> list[tuple[int, int] | None]:
        return [_stamp(file) for file in self._files]


def _stamp(file: str) -> tuple[int, int] | None:
    try:
        found = os.stat(file)
    except OSError:
        return None
    return found.st_mtime_ns, found.st_ino
