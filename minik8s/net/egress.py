"""httpx clients for servers outside the cluster, with the environment's proxy and the system's trust store.

Every connection failure is an ``httpx.TransportError`` whose message names the cause and the proxy. Importing
httpx takes 60 ms: import this module where it is used.
"""

import asyncio
import os
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from typing import Any, override

import httpx
import socksio

from minik8s.net.httpproxy import InvalidProxy, Proxy, proxy_for
from minik8s.net.tls import truststore

_CA_HINT = "; add the issuing CA to the system trust store (update-ca-certificates) or name it in SSL_CERT_FILE"
_NO_SECURE_RENEGOTIATION = (
    "the server, or a proxy that inspects TLS, lacks secure renegotiation (RFC 5746), which OpenSSL 3 requires; "
    "to accept that, set OPENSSL_CONF to a file whose system_default section has Options = UnsafeLegacyServerConnect"
)


def async_client(tls: ssl.SSLContext | bool = True, **options: Any) -> httpx.AsyncClient:
    """Create an httpx client for external servers.

    ``tls`` is a context, True for the system's trust store, or False to skip verification. ``options`` go to httpx.
    """
    return httpx.AsyncClient(transport=_AsyncTransport(tls), trust_env=False, **options)


def client(tls: ssl.SSLContext | bool = True, **options: Any) -> httpx.Client:
    """Create a synchronous httpx client for external servers. The arguments are as for :func:`async_client`."""
    return httpx.Client(transport=_Transport(tls), trust_env=False, **options)


def via(url: httpx.URL) -> str:
    """Return `` through proxy ...`` for an error message about ``url``; empty when the connection is direct."""
    proxy = _proxy(url)
    return f" through {proxy}" if proxy else ""


def _proxy(url: httpx.URL) -> Proxy | None:
    try:
        return proxy_for(url.scheme, url.host, url.port)
    except InvalidProxy as error:
        raise httpx.ProxyError(str(error)) from None


def describe(error: BaseException) -> str:
    """Return a readable message for the root cause of an httpx error.

    httpx's own messages do not help: timeouts have no text, and every refused connection reads "All connection
    attempts failed".
    """
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, ssl.SSLCertVerificationError) and hasattr(cause, "verify_message"):  # only OpenSSL's has
            is_unknown_authority = "issuer" in cause.verify_message or "self" in cause.verify_message
            hint = _CA_HINT if is_unknown_authority else ""
            return f"failed to verify certificate: {cause.verify_message}{hint}"
        if isinstance(cause, ssl.SSLError) and getattr(cause, "reason", "") == "UNSAFE_LEGACY_RENEGOTIATION_DISABLED":
            return _NO_SECURE_RENEGOTIATION
        if isinstance(cause, ConnectionError) and cause.errno:
            return os.strerror(cause.errno).lower()
        cause = cause.exceptions[0] if isinstance(cause, ExceptionGroup) else cause.__cause__ or cause.__context__
    return str(error) or ("timed out" if isinstance(error, httpx.TimeoutException) else type(error).__name__)


@contextmanager
def _explained(proxy: Proxy | None) -> Iterator[None]:
    """Convert any connection failure in the block to an ``httpx.TransportError`` that names its cause and the proxy."""
    prefix = f"{proxy}: " if proxy else ""
    try:
        yield
    except httpx.TransportError as error:
        raise type(error)(prefix + describe(error)) from None
    except TimeoutError:
        raise httpx.ConnectTimeout(f"{prefix}timed out") from None
    except (OSError, httpx.InvalidURL) as error:  # the trust store, or the proxy's URL
        raise httpx.ConnectError(f"{prefix}{error}") from None
    except socksio.SOCKSError as error:  # httpcore lets these through
        raise httpx.ProxyError(f"{prefix}SOCKS5 handshake failed: {error}") from None


def _deadline(request: httpx.Request) -> float | None:
    """Return the sum of a request's timeouts, which bounds a proxy's handshake. httpcore itself does not."""
    timeouts = request.extensions["timeout"].values()
    return None if None in timeouts else sum(timeouts)


class _Routing:
    """The base of both transports, which keep one connection pool for each proxy."""

    def __init__(self, tls: ssl.SSLContext | bool) -> None:
        self._tls = tls

    @cached_property
    def _system_context(self) -> ssl.SSLContext:
        return truststore.client_context()

    def _pool_options(self, proxy: Proxy | None) -> dict[str, Any]:
        options: dict[str, Any] = {
            "verify": self._system_context if self._tls is True else self._tls,
            "trust_env": False,
        }
        if proxy is not None:
            url = httpx.URL(proxy.url)
            options["proxy"] = httpx.Proxy(url, ssl_context=self._system_context if url.scheme == "https" else None)
        return options


class _AsyncTransport(_Routing, httpx.AsyncBaseTransport):
    """Chooses the proxy for each request, since a redirect may lead to a host with another route."""

    def __init__(self, tls: ssl.SSLContext | bool) -> None:
        super().__init__(tls)
        self._pools: dict[Proxy | None, httpx.AsyncHTTPTransport] = {}

    @override
    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        proxy = _proxy(request.url)
        with _explained(proxy):
            if proxy not in self._pools:
                self._pools[proxy] = httpx.AsyncHTTPTransport(**self._pool_options(proxy))
            async with asyncio.timeout(_deadline(request) if proxy else None):
                return await self._pools[proxy].handle_async_request(request)

    @override
    async def aclose(self) -> None:
        for pool in self._pools.values():
            await pool.aclose()


class _Transport(_Routing, httpx.BaseTransport):
    def __init__(self, tls: ssl.SSLContext | bool) -> None:
        super().__init__(tls)
        self._pools: dict[Proxy | None, httpx.HTTPTransport] = {}

    @override
    def handle_request(self, request: httpx.Request) -> httpx.Response:
        proxy = _proxy(request.url)
        with _explained(proxy):
            if proxy not in self._pools:
                self._pools[proxy] = httpx.HTTPTransport(**self._pool_options(proxy))
            return self._pools[proxy].handle_request(request)

    @override
    def close(self) -> None:
        for pool in self._pools.values():
            pool.close()
