"""Reloads TLS certificates when their files change. Upstream: ``dynamiccertificates``.

Files are checked when a connection is made or a client is authenticated, not polled, so an idle process pays nothing.
"""

import os
import ssl
import time
from collections.abc import Callable, Iterable


class TlsFiles:
    """Caches the TLS context that ``make`` builds from ``files``, and rebuilds it when one changes. Empty file names
    are ignored.

    ``context`` is an initial context, if the caller has built one already.
    """

    def __init__(
        self, files: Iterable[str], make: Callable[[], ssl.SSLContext], context: ssl.SSLContext | None = None
    ) -> None:
        self._files = [file for file in files if file]
        self._make = make
        self._stamps = self._stat_files()
        self._next_check = 0.0
        try:
            self._context = context or make()
        except FileNotFoundError:
            for file in self._files:
                os.stat(file)  # raises the same error with the file's name, which OpenSSL's lacks
            raise

    def context(self) -> ssl.SSLContext:
        """Return the context for the next connection. If the changed files are inconsistent, as in mid-renewal, keep
        the old one.
        """
        stamps = self._stat_files()
        if stamps != self._stamps:
            import logging  # noqa: PLC0415 - short commands never get here

            log = logging.getLogger(__name__)
            self._stamps = stamps
            try:
                self._context = self._make()
            except Exception as error:  # the old context still works
                log.warning("ignoring unusable certificate files: %s", error)
            else:
                log.info("using the renewed certificates in %s", ", ".join(self._files))
        return self._context

    def recent_context(self) -> ssl.SSLContext:
        """Return :meth:`context`, but check the files at most once a second, so that each request can ask."""
        now = time.monotonic()
        if now < self._next_check:
            return self._context
        self._next_check = now + 1.0
        return self.context()

    def listener(self) -> ssl.SSLContext:
        """Return a server context that switches each new connection to the current certificates."""
        initial = self._context

        def use_current_context(connection: ssl.SSLObject, name: str | None, _: ssl.SSLContext) -> None:
            connection.context = self.context()

        initial.sni_callback = use_current_context
        return initial

    def _stat_files(self) -> list[tuple[int, int] | None]:
        return [_stamp(file) for file in self._files]


def _stamp(file: str) -> tuple[int, int] | None:
    """Return a value that changes when a file is written or replaced; None if the file is missing."""
    try:
        status = os.stat(file)
    except OSError:
        return None
    return status.st_mtime_ns, status.st_ino


def key_pair(directory: str, name: str, host: str, addresses: Iterable[str]) -> tuple[str, str]:
    """Return the paths of ``NAME.crt`` and ``NAME.key`` in a ``--cert-dir``. Self-sign them if both are missing."""
    files = (os.path.join(directory, f"{name}.crt"), os.path.join(directory, f"{name}.key"))
    if not any(map(os.path.exists, files)):
        from minik8s.net.tls import selfsigned  # noqa: PLC0415

        selfsigned.write(*files, name, [host], addresses)
    return files
