"""Requests a component's health endpoint, such as ``/readyz``. Pods' probes have their own rules, in the kubelet."""

import asyncio
import contextlib
import ssl
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import urlsplit

from minik8s.net import httpstream
from minik8s.net.httpstream import Connection, HttpError, Location

OK = "ok"
REFUSED = "refused"
NO_ANSWER = "no answer"
_MAX_BODY = 1 << 16


class Health(NamedTuple):
    """``status`` is the response's, or 0 without one. ``summary`` is ``OK``, or a short description of the failure."""

    status: int
    summary: str

    @property
    def anonymous_summary(self) -> str:
        """The summary for a client without credentials, which a server may tell only that it is there."""
        return OK if self.status == HTTPStatus.UNAUTHORIZED else self.summary


async def check(url: str, tls: ssl.SSLContext, timeout: float) -> Health:
    """Check ``url`` once, as :meth:`Endpoint.check` does. ``tls`` is used if its scheme is ``https``."""
    parts = urlsplit(url)
    is_secure = parts.scheme == "https"
    location = Location(parts.hostname or "", parts.port or (443 if is_secure else 80), tls if is_secure else None)
    with contextlib.closing(Endpoint(location, parts.path, "mk8s")) as endpoint:
        return await endpoint.check(timeout)


class Endpoint:
    """A health endpoint that is checked repeatedly, on one connection while that works. Call :meth:`close` at last."""

    def __init__(self, location: Location, path: str, user_agent: str) -> None:
        self._location = location
        self._path = path
        self._headers = [("Host", location.authority), ("User-Agent", user_agent)]
        self._connection: Connection | None = None

    async def check(self, timeout: float) -> Health:
        """Request the endpoint. Connecting and the response may each take ``timeout`` seconds."""
        try:
            if self._connection is None:
                async with asyncio.timeout(timeout):
                    self._connection = await httpstream.connect(self._location)
            async with asyncio.timeout(timeout):
                return await self._request(self._connection)
        except (HttpError, OSError) as error:
            has_reached_server = self._connection or isinstance(error.__context__, ssl.SSLCertVerificationError)
            failure = str(error) if has_reached_server else REFUSED
            self.close()
            has_timed_out = isinstance(error, TimeoutError) or isinstance(error.__context__, TimeoutError)
            return Health(0, NO_ANSWER if has_timed_out else failure)

    async def _request(self, connection: Connection) -> Health:
        response = await httpstream.exchange(connection, "GET", self._path, self._headers, b"")
        response.keep = True
        body = b""
        async for piece in response.body():
            body = (body + piece)[:_MAX_BODY]
        if not response.keep:
            self.close()
        if HTTPStatus.OK <= response.status < HTTPStatus.MULTIPLE_CHOICES:
            return Health(response.status, OK)
        lines = body.decode(errors="replace").splitlines()
        failed = (line.removeprefix("[-]") for line in lines if line.startswith("[-]"))
        return Health(response.status, next(failed, f"HTTP {response.status}"))

    def close(self) -> None:
        if self._connection:
            self._connection[1].transport.abort()
            self._connection = None
