"""Servers that an operator names in a kubeconfig: who somebody is, what they may do, where audit events go.

httpx does the talking, and is loaded when one is configured.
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
from minik8s.componentbase.backoff import Backoff
from minik8s.componentbase.kubeconfig import Config, ConfigError

log = logging.getLogger(__name__)
#: The longest answer, in bytes.
MAX_ANSWER = 3 * 1024 * 1024
#: Upstream's retry policy for these webhooks.
_TRIES, _BACKOFF = 5, Backoff(0.5, factor=1.5, jitter=0.2)
_SECONDS = 30.0


class WebhookError(Exception):
    """The server could not be asked, or said nothing that could be used."""


def clean_path(path: str) -> str:
    """The path that client-go requests: without repeated or trailing slashes, ``.`` and ``..``."""
    return posixpath.normpath("/" + path.lstrip("/"))


async def fetch(client: Any, method: str, url: str, **kwargs: Any) -> bytes:
    """The body of a successful answer, up to ``MAX_ANSWER`` bytes; ``client`` is an ``httpx.AsyncClient``. Raises NoAnswer."""
    import httpx

    try:
        async with client.stream(method, url, **kwargs) as answer:
            body = bytearray()
            async for piece in answer.aiter_bytes():
                body += piece
                if len(body) > MAX_ANSWER:
                    raise WebhookError(f"{method} {quote(url)}: the answer is longer than {MAX_ANSWER} bytes")
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise WebhookError(f"{method} {quote(url)}: {error or type(error).__name__}") from None
    if not answer.is_success:
        raise WebhookError(f"{method} {quote(url)}: status {answer.status_code}")
    return bytes(body)


class GenericWebhook:
    """The server of a kubeconfig's current context. ValueError, naming the ``flag``, when the file cannot be used."""

    def __init__(self, flag: str, path: str) -> None:
        import httpx

        try:
            config = Config.from_kubeconfig(path)
            headers = {"content-type": "application/json", "accept": "application/json"}
            headers |= config.identity_headers()
            if config.token or config.token_file:
                headers["authorization"] = f"Bearer {config.bearer_token()}"
            self._tls = config.tls()
        except (ConfigError, OSError, ValueError) as error:
            raise ValueError(f"{flag}: {error}") from None
        url = urlsplit(config.server)
        self._url = url._replace(path=clean_path(url.path)).geturl()

        def connect(context: ssl.SSLContext | None) -> httpx.AsyncClient:
            proxy = config.proxy_url or None
            return httpx.AsyncClient(
                verify=context or False, headers=headers, timeout=_SECONDS, proxy=proxy, trust_env=False
            )

        #: One for each renewal of the certificates: what is under way ends with the one that it has.
        self._connect = functools.lru_cache(1)(connect)

    async def post(self, question: Object) -> Object:
        """The answer's object, after some tries. Raises NoAnswer."""
        for retries in range(_TRIES):
            try:
                client = self._connect(self._tls() if self._tls else None)
                body = await fetch(client, "POST", self._url, content=orjson.dumps(question))
                answer = orjson.loads(body or b"{}")
                return answer if isinstance(answer, dict) else {}
            except orjson.JSONDecodeError:
                raise WebhookError(f"POST {quote(self._url)}: the response is not JSON") from None
            except WebhookError as error:
                if retries == _TRIES - 1:
                    raise
                log.info("%s; retrying", error)
            await asyncio.sleep(_BACKOFF.delay(retries))
        raise AssertionError("the last try returns or raises")
