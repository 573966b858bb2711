"""The OCI distribution protocol, pulling side: manifests and blobs over HTTP, with token or basic authentication.

Upstream's counterpart is containerd's ``core/remotes/docker``. Specification: opencontainers/distribution-spec; tokens:
distribution/distribution docs/spec/auth.
"""

import asyncio
import base64
import hashlib
import os
import re
import ssl
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Literal, NamedTuple

import httpx

from minik8s.api.pullcauses import PullCause
from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.images.manifest import MAX_DOCUMENT, Blob, DigestMismatch, InvalidImage, document
from minik8s.images.platforms import INDEXES, MANIFESTS
from minik8s.images.references import DIGEST, Reference
from minik8s.kubelet.cri.native.imagestore.hosts import Endpoint
from minik8s.kubelet.cri.native.imagestore.responses import challenges, explanation, retry_after
from minik8s.kubelet.images import progress
from minik8s.net import egress
from minik8s.util.backoff import Backoff
from minik8s.util.formats import gostructs

_MAX_TOKEN = 1 << 20  # bytes of a token server's response
_MAX_ERROR = 1 << 16  # bytes of an error response
_MAX_REDIRECTS = 10
_ATTEMPTS = 5
_BACKOFF = Backoff(0.25)
_MAX_RETRY_AFTER = 60.0  # a longer wait is left to the kubelet's back-off, and the pod shows the reason meanwhile
_ANY_DIGEST = re.compile(r"sha256:[0-9a-f]{64}|sha384:[0-9a-f]{96}|sha512:[0-9a-f]{128}")
_THROTTLED = (408, 429)
_SERVER_ERRORS = (500, 502, 503, 504)
_PLAIN = {"Accept-Encoding": "identity"}  # a small response must not decompress into a large one
_ACCEPT = {"Accept": ", ".join((*INDEXES, *MANIFESTS, "*/*"))}
_NO_SUCH_ENDPOINT = (404, 405)
_NOT_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")  # OpenSSL's reasons, before and since 3.2

type _Origin = tuple[str, str, int | None]  # scheme, host and port


class _Request(NamedTuple):
    """A request, with the ``credentials`` headers of each origin that it may be redirected to.

    If ``limit`` is non-zero, a successful body of at most that many bytes is read into memory as part of the request,
    so that a failure while reading it is retried too.
    """

    method: str
    url: httpx.URL
    headers: dict[str, str]
    credentials: dict[_Origin, dict[str, str]]
    limit: int = 0
    form: dict[str, str] | None = None


class Registry:
    """The client for one pull from the registry of ``reference``; use as an asynchronous context manager."""

    is_registry: Literal[True] = True  # tells it from an archive, without importing either

    def __init__(self, reference: Reference, auth: dict[str, str] | None, endpoint: Endpoint | None = None) -> None:
        """``endpoint``: a configured server to use instead of the reference's host."""
        self._reference = reference
        self._endpoint = endpoint
        self._auth = auth or {}
        self._credentials: dict[_Origin, dict[str, str]] = {}  # the headers that each origin alone may see
        self._client: httpx.AsyncClient | None = None
        self._origin: httpx.URL | None = None
        self._base = ""
        self._query = ""

    async def __aenter__(self) -> Registry:
        endpoint = self._endpoint
        # As in Docker, a loopback registry may have any certificate, or no TLS at all.
        tls = endpoint.tls() if endpoint is not None else not self._reference.local
        self._client = egress.async_client(tls, timeout=httpx.Timeout(30.0, connect=10.0))
        try:
            root = endpoint.url if endpoint is not None else f"{await self._scheme()}://{self._reference.host}/v2"
            self._origin = self._resolve(httpx.URL(), root)
        except BaseException:
            await self._client.aclose()
            raise
        self._base = f"{root}/{self._reference.repository}"
        if endpoint is not None:
            self._credentials[_origin(self._origin)] = dict(endpoint.headers)
            if endpoint.mirror or self._origin.netloc.decode() != self._reference.host:
                # A mirror of several registries needs to know whose repository is meant.
                self._query = f"?ns={self._reference.registry}"
        return self

    async def _scheme(self) -> str:
        assert self._client is not None
        if not self._reference.local:
            return "https"
        for scheme in ("https", "http"):
            try:
                async with self._client.stream("GET", f"{scheme}://{self._reference.host}/v2/"):
                    return scheme
            except (httpx.TransportError, httpx.InvalidURL) as error:
                failure = str(error)
        raise RuntimeServiceError(
            f"failed to do request to registry {self._reference.host}: {failure}", pull_cause=PullCause.UNREACHABLE
        )

    async def __aexit__(self, *_: object) -> None:
        if self._client is not None:
            await self._client.aclose()

    async def resolve(self, reference: str) -> str:
        """Return the digest of a tag's or digest's manifest by a HEAD request, which Docker Hub does not count as a
        pull. Return "" if the registry does not tell: :meth:`manifest` then gets the digest, or the reason.
        """
        url = f"{self._base}/manifests/{reference}{self._query}"
        async with _closing(await self._request("HEAD", url, _ACCEPT)) as response:
            if response.status_code in _THROTTLED or response.is_server_error:  # retried, if that can help
                raise RuntimeServiceError(await _failure(response), pull_cause=_status_cause(response))
        if not response.is_success:
            return ""
        digest = reference if DIGEST.fullmatch(reference) else response.headers.get("docker-content-digest", "")
        if digest and "content-length" in response.headers:  # containerd then goes by this response alone
            if not _ANY_DIGEST.fullmatch(digest):
                raise RuntimeServiceError(f"{self._reference}: the registry sends the invalid digest {digest[:80]!r}")
            kind = response.headers.get("content-type", "").partition(";")[0]
            if kind and kind not in (*INDEXES, *MANIFESTS):
                raise RuntimeServiceError(f"{self._reference}: manifests of type {kind!r} are not supported")
        return digest if DIGEST.fullmatch(digest) else ""

    async def manifest(self, reference: str) -> tuple[str, bytes, str]:
        """Return ``(digest, the manifest's bytes, its media type)`` of a tag or digest."""
        url = f"{self._base}/manifests/{reference}{self._query}"
        async with _closing(await self._request("GET", url, _ACCEPT, MAX_DOCUMENT)) as response:
            await self._check(response, f"{self._reference}: not found")
            data = await _read(response, MAX_DOCUMENT, f"{self._reference}: its manifest")
        digest = "sha256:" + hashlib.sha256(data).hexdigest()
        if reference.startswith("sha256:") and digest != reference:
            raise DigestMismatch(f"manifest of {self._reference}: its content has digest {digest}, not {reference}")
        kind = response.headers.get("content-type", "").partition(";")[0]
        if kind not in (*INDEXES, *MANIFESTS):
            kind = _media_type(document(data, "the manifest")) or kind
        if kind not in (*INDEXES, *MANIFESTS):
            raise RuntimeServiceError(f"{self._reference}: manifests of type {kind!r} are not supported")
        return digest, data, kind

    def source_of(self, blob: Blob) -> str:
        """Return a name for ``blob`` as this server has it."""
        assert self._origin is not None
        return f"{self._origin.scheme}://{self._origin.netloc.decode()}/{blob.digest}"

    async def grants(self, blob: Blob) -> bool:
        """Return whether the registry would let us download ``blob``."""
        url = f"{self._base}/blobs/{blob.digest}{self._query}"
        async with _closing(await self._request("HEAD", url, {})) as response:
            return response.is_success

    async def blob(self, blob: Blob, file: Path) -> None:
        """Download to ``file``, which exists only once its digest is verified."""
        partial = file.with_name(file.name + ".partial")
        try:
            await self._download_from_any(blob, partial)
            actual = await asyncio.to_thread(_digest_of, partial)
            if actual != blob.digest:
                raise DigestMismatch(f"layer of {self._reference}: its content has digest {actual}, not {blob.digest}")
            if (size := partial.stat().st_size) != blob.size:
                raise InvalidImage(f"{self._reference}: {blob.digest} has {size} bytes, its manifest says {blob.size}")
            os.replace(partial, file)
        finally:
            partial.unlink(missing_ok=True)

    async def _download_from_any(self, blob: Blob, partial: Path) -> None:
        """Download ``blob`` from the registry, or else from the first of its own URLs that has it."""
        *first, last = [f"{self._base}/blobs/{blob.digest}{self._query}", *blob.urls]
        for url in first:
            with suppress(ImageNotFound):
                return await self._download(url, blob, partial)
        return await self._download(last, blob, partial)

    async def _download(self, url: str, blob: Blob, partial: Path) -> None:
        """Download ``blob`` to the file ``partial``, resuming with Range requests when the connection breaks.

        Raises RuntimeServiceError after ``_ATTEMPTS`` consecutive attempts without progress.
        """
        partial.touch()
        furthest = 0
        stalled = 0
        while True:
            downloaded = partial.stat().st_size
            headers = {"Range": f"bytes={downloaded}-"} if downloaded else {}
            async with _closing(await self._request("GET", url, headers)) as response:
                if response.status_code == 416 and downloaded:  # nothing is left to fetch; the digest decides
                    return
                await self._check(response, f"{self._reference}: blob {blob.digest} is not in the registry")
                try:
                    if await self._save(response, blob, partial):
                        return
                    reason = "unexpected EOF"
                except httpx.TransportError as error:
                    reason = egress.describe(error)
            downloaded = partial.stat().st_size
            stalled = 0 if downloaded > furthest else stalled + 1
            furthest = max(furthest, downloaded)
            if stalled == _ATTEMPTS:
                raise RuntimeServiceError(
                    f"download of {blob.digest} from {response.url.netloc.decode()}{egress.via(response.url)} "
                    f"broke off at {furthest} of {blob.size} bytes: {reason}",
                    pull_cause=PullCause.OTHER,
                )
            if stalled:
                await asyncio.sleep(_BACKOFF.delay(stalled - 1))

    async def _save(self, response: httpx.Response, blob: Blob, partial: Path) -> bool:
        """Write the body to ``partial``; return whether the download is complete."""
        resumed = response.status_code == 206
        size = partial.stat().st_size if resumed else 0
        tracker = progress.current()
        with open(partial, "ab" if resumed else "wb") as target:
            async for chunk in response.aiter_raw():
                size += len(chunk)
                if size > blob.size:
                    raise InvalidImage(
                        f"{self._reference}: {blob.digest} has more than the {blob.size} bytes that its manifest says"
                    )
                target.write(chunk)
                tracker.advance(blob.digest, size)
        # Without a length, a cut connection looks like the end of the body.
        return size == blob.size or (not resumed and "content-length" in response.headers)

    async def _request(self, method: str, url: str, headers: dict[str, str], limit: int = 0) -> httpx.Response:
        """Send a request, answering one authentication challenge of the registry, and one of each host that it
        redirects to. The caller closes the response.
        """
        assert self._origin is not None
        request = _Request(method, self._resolve(self._origin, url), headers, self._credentials, limit)
        challengers: set[_Origin] = set()
        while True:
            response = await self._send(request)
            origin = _origin(response.url)
            if response.status_code != 401 or origin in challengers or len(challengers) > _MAX_REDIRECTS:
                return response
            challengers.add(origin)
            try:
                authorization = await self._authenticate(response)
            except BaseException:
                await response.aclose()
                raise
            if not authorization:
                return response
            await response.aclose()
            configured = self._credentials.get(origin, {})
            others = {name: value for name, value in configured.items() if name.lower() != "authorization"}
            self._credentials[origin] = {**others, "Authorization": authorization}

    async def _send(self, request: _Request) -> httpx.Response:
        """Send a request, retrying on throttling, server errors and transient network errors, and return the last
        response. A mirror is retried only on throttling.
        """
        # As in containerd, a failing mirror gives way to the next host at once.
        last_host = self._endpoint is None or not self._endpoint.mirror
        retried = (*_THROTTLED, *_SERVER_ERRORS) if last_host else _THROTTLED
        transient = (httpx.TimeoutException, httpx.ReadError, httpx.WriteError, httpx.RemoteProtocolError)
        for attempt in range(1, _ATTEMPTS + 1):
            delay = _BACKOFF.delay(attempt - 1)
            try:
                response = await self._follow(request)
                if request.limit and response.is_success:
                    description = f"{self._reference}: the response of {request.url.host}"
                    return await _buffered(response, request.limit, description)
            except httpx.RequestError as error:
                if attempt == _ATTEMPTS or not last_host or not isinstance(error, transient):
                    host = error.request.url.netloc.decode()
                    raise RuntimeServiceError(
                        f"failed to do request to registry {host}: {str(error) or egress.describe(error)}",
                        pull_cause=_connection_cause(error),
                    ) from error
            else:
                delay = max(delay, retry_after(response.headers.get("retry-after", ""), time.time()) or 0.0)
                if response.status_code not in retried or attempt == _ATTEMPTS or delay > _MAX_RETRY_AFTER:
                    return response
                await response.aclose()
            await asyncio.sleep(delay)
        raise AssertionError("unreachable")

    async def _follow(self, request: _Request) -> httpx.Response:
        """Follow redirects. Each origin gets its own credentials, so a CDN never sees the registry's."""
        assert self._client is not None
        url = request.url
        for _redirect in range(_MAX_REDIRECTS):
            headers = {**_PLAIN, **request.headers, **request.credentials.get(_origin(url), {})}
            form = request.form if _same_origin(url, request.url) else None
            built = self._client.build_request(request.method, url, headers=headers, data=form)
            response = await self._client.send(built, stream=True)
            if not response.has_redirect_location:
                return response
            await response.aclose()
            url = self._resolve(url, response.headers["location"])
        raise RuntimeServiceError(f"{request.url.host}: stopped after {_MAX_REDIRECTS} redirects")

    def _resolve(self, base: httpx.URL, text: str) -> httpx.URL:
        try:
            return base.join(text)
        except (httpx.InvalidURL, ValueError) as error:
            raise RuntimeServiceError(f"{self._reference.host}: invalid URL: {error}") from None

    async def _authenticate(self, unauthorized: httpx.Response) -> str:
        """Return the Authorization header that answers the challenge of a 401 response, or "" if there is none.

        The login is the registry's: any other host is answered anonymously.
        """
        assert self._origin is not None
        login = self._auth if _same_origin(unauthorized.url, self._origin) else {}
        offered = challenges(unauthorized.headers.get("www-authenticate", ""))
        if "realm" in offered.get("bearer", ()):
            return f"Bearer {await self._token(unauthorized.url, offered['bearer'], login)}"
        return _basic(login) if "basic" in offered else ""

    async def _token(self, registry: httpx.URL, challenge: dict[str, str], login: dict[str, str]) -> str:
        """Fetch a bearer token from the challenge's realm; anonymously when ``login`` is empty."""
        realm = self._resolve(registry, challenge["realm"])
        if _grant(login) and realm.scheme != "https" and registry.scheme == "https":
            raise RuntimeServiceError(
                f"{self._reference.host} wants the login to be sent to {realm} in the clear",
                pull_cause=PullCause.DENIED,
            )
        scopes = sorted({*challenge.get("scope", "").split(), f"repository:{self._reference.repository}:pull"})
        *first, last = _token_requests(realm, challenge.get("service", ""), scopes, login)
        for request in first:
            async with _closing(await self._send(request)) as response:
                if response.status_code not in _NO_SUCH_ENDPOINT:
                    return await self._read_token(response, realm)
        async with _closing(await self._send(last)) as response:
            return await self._read_token(response, realm)

    async def _read_token(self, response: httpx.Response, realm: httpx.URL) -> str:
        if not response.is_success:
            cause = PullCause.DENIED if self._is_refusal(response) else _status_cause(response)
            raise RuntimeServiceError(
                f"failed to authorize for {self._reference.name}: {await _failure(response)}", pull_cause=cause
            )
        data = await _read(response, _MAX_TOKEN, f"the token of {realm}")
        body = document(data, f"the answer of {realm}", gostructs.fields("access_token", "token"))
        token = body.get("access_token") or body.get("token")
        if not (isinstance(token, str) and token.isascii() and token.isprintable() and token):
            raise RuntimeServiceError(f"failed to authorize for {self._reference.name}: {realm} returned no token")
        return token

    def _is_refusal(self, response: httpx.Response) -> bool:
        # OAuth 2 answers an expired grant with 400 (RFC 6749, 5.2).
        return response.status_code in (401, 403) or (response.status_code == 400 and bool(self._auth))

    async def _check(self, response: httpx.Response, missing: str) -> None:
        """Raise for an error status, with the registry's own explanation."""
        assert self._origin is not None
        if response.is_success:
            return
        if response.status_code == 404:
            raise ImageNotFound(missing + await _explanation(response), pull_cause=PullCause.NOT_FOUND)
        if self._is_refusal(response) and _same_origin(response.url, self._origin):
            raise RuntimeServiceError(
                f"pull access denied for {self._reference.name}: "
                f"the repository does not exist or needs other credentials{await _explanation(response)}",
                pull_cause=PullCause.DENIED,
            )
        raise RuntimeServiceError(await _failure(response), pull_cause=_status_cause(response))


def _status_cause(response: httpx.Response) -> PullCause:
    return PullCause.RATE_LIMITED if response.status_code == 429 else PullCause.OTHER


def _connection_cause(error: BaseException | None) -> PullCause:
    while error is not None:
        is_plain_http = isinstance(error, ssl.SSLError) and getattr(error, "reason", "") in _NOT_TLS
        if is_plain_http or isinstance(error, ssl.SSLCertVerificationError):
            return PullCause.UNTRUSTED
        error = error.__cause__ or error.__context__
    return PullCause.UNREACHABLE


def _media_type(fields: dict[str, Any]) -> object:
    """Return the media type of a manifest or index by its content; in OCI's formats the field is optional."""
    if "mediaType" in fields:
        return fields["mediaType"]
    if "manifests" in fields:
        return INDEXES[0]
    return MANIFESTS[0] if "config" in fields else None


def _basic(login: dict[str, str]) -> str:
    if not login.get("username"):
        return ""
    return "Basic " + base64.b64encode(f"{login['username']}:{login.get('password', '')}".encode()).decode()


def _grant(login: dict[str, str]) -> dict[str, str]:
    """Return the fields of the OAuth 2 grant for a login; none for an anonymous one."""
    if login.get("identitytoken"):
        return {"grant_type": "refresh_token", "refresh_token": login["identitytoken"]}
    if login.get("username"):
        return {"grant_type": "password", "username": login["username"], "password": login.get("password", "")}
    return {}


def _token_requests(realm: httpx.URL, service: str, scopes: list[str], login: dict[str, str]) -> list[_Request]:
    """Return the ways to ask for a token, in order. A token server may know only Docker's GET or only OAuth's POST."""
    query = {"scope": scopes} | ({"service": [service]} if service else {})
    credentials = {_origin(realm): {"Authorization": _basic(login)}} if _basic(login) else {}
    get = _Request("GET", realm.copy_merge_params(query), {}, credentials, _MAX_TOKEN)
    if not (grant := _grant(login)):
        return [get]
    form = {**grant, "service": service, "scope": " ".join(scopes), "client_id": "minik8s"}
    post = _Request("POST", realm, {}, {}, _MAX_TOKEN, form)
    return [post] if "refresh_token" in grant else [get, post]


def _origin(url: httpx.URL) -> _Origin:
    return url.scheme, url.host, url.port


def _same_origin(url: httpx.URL, other: httpx.URL) -> bool:
    return _origin(url) == _origin(other)


async def _failure(response: httpx.Response) -> str:
    url = response.url.copy_with(query=None)  # the query may hold a signature
    wait = f" (Retry-After: {response.headers['retry-after'][:40]})" if "retry-after" in response.headers else ""
    detail = await _explanation(response)
    return f"{response.request.method} {url}{egress.via(url)} answers {response.status_code}{wait}{detail}"


async def _explanation(response: httpx.Response) -> str:
    """Return the error message in a response's body, prefixed with ``": "`` for appending to our own message, or "" if
    it has none.
    """
    try:
        text = explanation(await _read(response, _MAX_ERROR, "the error"))
    except httpx.TransportError, InvalidImage:  # the status alone has to do
        return ""
    return f": {text}" if text else ""


async def _buffered(response: httpx.Response, limit: int, description: str) -> httpx.Response:
    """Read and close ``response``; return a copy whose body is in memory."""
    async with _closing(response):
        body = httpx.ByteStream(await _read(response, limit, description))
    return httpx.Response(response.status_code, headers=response.headers, stream=body, request=response.request)


def _digest_of(file: Path) -> str:
    with open(file, "rb") as source:
        return "sha256:" + hashlib.file_digest(source, "sha256").hexdigest()


async def _read(response: httpx.Response, limit: int, description: str) -> bytes:
    data = b""
    async for chunk in response.aiter_raw():
        data += chunk
        if len(data) > limit:
            raise InvalidImage(f"{description} is larger than {limit} bytes")
    return data


@asynccontextmanager
async def _closing(response: httpx.Response) -> AsyncIterator[httpx.Response]:
    try:
        yield response
    finally:
        await response.aclose()
