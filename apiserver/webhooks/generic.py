"""An httpx client for the authentication, authorization and audit webhooks, which are configured by kubeconfig.

httpx is imported only if one is configured. Upstream: ``k8s.io/apiserver/pkg/util/webhook``.
"""

import asyncio
import functools
import logging
import posixpath
import ssl
from typing import Any
from urllib.parse import urlsplit

import orjson

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.net.tls import servercerts, truststore
from minik8s.net.x509.verify import Pool
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)
#: The largest response accepted, in bytes.
MAX_RESPONSE_BYTES = 3 * 1024 * 1024
#: Upstream's retry policy for these webhooks.
_ATTEMPTS = 5
_BACKOFF = Backoff(0.5, factor=1.5, jitter=0.2)
_TIMEOUT_SECONDS = 30.0


class WebhookError(Exception):
    """A webhook was unreachable or returned an unusable response."""


def clean_path(path: str) -> str:
    """Normalize a URL path as client-go does: remove repeated and trailing slashes, ``.`` and ``..``."""
    return posixpath.normpath("/" + path.lstrip("/"))


async def fetch(client: Any, method: str, url: str, **kwargs: Any) -> bytes:
    """Send a request with an ``httpx.AsyncClient`` and return the body. Raises WebhookError unless it is a 2xx of at
    most ``MAX_RESPONSE_BYTES`` bytes.
    """
    import httpx  # noqa: PLC0415

    try:
        async with client.stream(method, url, **kwargs) as response:
            body = bytearray()
            async for chunk in response.aiter_bytes():
                body += chunk
                if len(body) > MAX_RESPONSE_BYTES:
                    raise WebhookError(f"{method} {quote(url)}: the response is longer than {MAX_RESPONSE_BYTES} bytes")
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise WebhookError(f"{method} {quote(url)}: {error_text(error)}") from None
    if not response.is_success:
        raise WebhookError(f"{method} {quote(url)}: status {response.status_code}")
    return bytes(body)


def _verifying_context(ca: bytes) -> ssl.SSLContext:
    return servercerts.verifying(Pool.from_pem(ca) if ca else truststore.roots())


class GenericWebhook:
    """A client for the server in a kubeconfig's current context. Raises ValueError, naming ``flag``, if the file is
    unusable. ``backoff`` replaces the delay before the first retry, in seconds.
    """

    def __init__(self, flag: str, path: str, *, backoff: float | None = None) -> None:
        import httpx  # noqa: PLC0415

        self._backoff = _BACKOFF if backoff is None else Backoff(backoff, factor=1.5, jitter=0.2)
        try:
            config = Config.from_kubeconfig(path)
            headers = {"content-type": "application/json", "accept": "application/json"}
            headers |= config.identity_headers()
            if config.token or config.token_file:
                headers["authorization"] = f"Bearer {config.bearer_token()}"
            self._tls = config.tls(_verifying_context)
        except (ConfigError, OSError, ValueError) as error:
            raise ValueError(f"{flag}: {error}") from None
        url = urlsplit(config.server)
        self._url = url._replace(path=clean_path(url.path)).geturl()
        self._extensions = {"sni_hostname": config.tls_server_name or None}

        def connect(context: ssl.SSLContext | None) -> httpx.AsyncClient:
            proxy = config.proxy_url or None
            return httpx.AsyncClient(
                verify=context or False, headers=headers, timeout=_TIMEOUT_SECONDS, proxy=proxy, trust_env=False
            )

        #: A new client after each certificate renewal; requests in flight finish on the old one.
        self._connect = functools.lru_cache(1)(connect)

    async def post(self, question: Object) -> Object:
        """POST an object and return the decoded response, retrying with back-off. Raises WebhookError."""
        for retries in range(_ATTEMPTS):
            try:
                client = self._connect(self._tls() if self._tls else None)
                body = await fetch(
                    client, "POST", self._url, content=orjson.dumps(question), extensions=self._extensions
                )
                response = orjson.loads(body or b"{}")
                return response if isinstance(response, dict) else {}
            except orjson.JSONDecodeError:
                raise WebhookError(f"POST {quote(self._url)}: the response is not JSON") from None
            except WebhookError as error:
                if retries == _ATTEMPTS - 1:
                    raise
                log.info("%s; retrying", error)
            await asyncio.sleep(self._backoff.delay(retries))
        raise AssertionError("the last try returns or raises")
