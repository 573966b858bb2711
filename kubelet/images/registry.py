"""The OCI distribution protocol, pulling side: manifests and blobs over HTTP, with token or basic authentication.

Upstream's counterpart is containerd's ``core/remotes/docker``. Specification: opencontainers/distribution-spec; tokens:
distribution/distribution docs/spec/auth.
"""

import asyncio
import base64
import hashlib
import os
import platform
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from minik8s.componentbase.backoff import Backoff
from minik8s.kubelet.cri.api import ImageNotFound, RuntimeServiceError
from minik8s.kubelet.images import progress
from minik8s.kubelet.images.manifest import MAX_DOCUMENT, Blob, InvalidImage, document, hexadecimal
from minik8s.kubelet.images.reference import Reference

if TYPE_CHECKING:
    import httpx

    from minik8s.kubelet.images.hosts import Endpoint

INDEXES = ("application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json")
MANIFESTS = ("application/vnd.oci.image.manifest.v1+json", "application/vnd.docker.distribution.manifest.v2+json")
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64le", "s390x": "s390x", "riscv64": "riscv64"}
_MAX_TOKEN = 1 << 20  # bytes of a token server's response
_MAX_ERROR = 1 << 16  # bytes of an error response
_MAX_REDIRECTS = 10
_ATTEMPTS = 5
_BACKOFF = Backoff(0.25)
_MAX_RETRY_AFTER = 60.0  # a longer wait is left to the kubelet's back-off, and the pod shows the reason meanwhile
_THROTTLED, _SERVER_ERRORS = (408, 429), (500, 502, 503, 504)
_PLAIN = {"Accept-Encoding": "identity"}  # a small response must not decompress into a large one


class DigestMismatch(RuntimeServiceError):
    """The downloaded content does not have the requested digest."""


def choose(index: dict[str, Any], machine: str = platform.machine()) -> str:
    """Return the digest of the entry in the image ``index`` that matches Linux on the CPU architecture ``machine``.
    Raises :class:`ImageNotFound` if there is none.
    """
    wanted = ARCHITECTURES.get(machine, machine)
    offered = []
    for entry in index.get("manifests") or []:
        where = entry.get("platform") if isinstance(entry, dict) else None
        if not isinstance(where, dict):
            continue
        offered.append(f"{where.get('os')}/{where.get('architecture')}")
        if where.get("os") == "linux" and where.get("architecture") == wanted:
            hexadecimal(entry.get("digest"))
            return entry["digest"]
    raise ImageNotFound(
        f"no match for platform linux/{wanted} in manifest: it offers {', '.join(offered) or 'nothing'}"
    )


class Registry:
    """The client for one pull from the registry of ``reference``; use as an asynchronous context manager."""

    def __init__(self, reference: Reference, auth: dict[str, str] | None, endpoint: "Endpoint | None" = None) -> None:
        """``endpoint``: a configured server to use instead of the reference's host."""
        self._reference, self._endpoint = reference, endpoint
        self._auth = auth or {}
        self._authorization = ""
        self._client: httpx.AsyncClient | None = None
        self._origin: httpx.URL | None = None
        self._base, self._query = "", ""

    async def __aenter__(self) -> "Registry":
        import httpx  # 60 ms, paid only by nodes that pull

        from minik8s.componentbase import egress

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
        # A mirror of several registries needs to know whose repository is meant.
        self._query = f"?ns={self._reference.registry}" if endpoint is not None and endpoint.mirror else ""
        return self

    async def _scheme(self) -> str:
        import httpx

        assert self._client is not None
        if not self._reference.local:
            return "https"
        for scheme in ("https", "http"):
            try:
                async with self._client.stream("GET", f"{scheme}://{self._reference.host}/v2/"):
                    return scheme
            except (httpx.TransportError, httpx.InvalidURL) as error:
                failure = str(error)
        raise RuntimeServiceError(f"failed to do request to registry {self._reference.host}: {failure}")

    async def __aexit__(self, *_: object) -> None:
        if self._client is not None:
            await self._client.aclose()

    async def manifest(self, reference: str) -> tuple[str, bytes, str]:
        """Return ``(digest, the manifest's bytes, its media type)`` of a tag or digest."""
        url, accept = f"{self._base}/manifests/{reference}{self._query}", ", ".join((*INDEXES, *MANIFESTS))
        async with _closing(await self._get(url, {"Accept": accept}, limit=MAX_DOCUMENT)) as response:
            await self._check(response, f"{self._reference}: not found")
            data = await _read(response, MAX_DOCUMENT, f"{self._reference}: its manifest")
        digest = "sha256:" + hashlib.sha256(data).hexdigest()
        if reference.startswith("sha256:") and digest != reference:
            raise DigestMismatch(f"manifest of {self._reference}: its content has digest {digest}, not {reference}")
        kind = response.headers.get("content-type", "").partition(";")[0]
        if kind not in (*INDEXES, *MANIFESTS):
            kind = document(data, "the manifest").get("mediaType", kind)
        if kind not in (*INDEXES, *MANIFESTS):
            raise RuntimeServiceError(f"{self._reference}: manifests of type {kind!r} are not supported")
        return digest, data, kind

    async def blob(self, blob: Blob, file: Path) -> None:
        """Download to ``file``, which exists only once its digest is verified."""
        partial = file.with_name(file.name + ".partial")
        try:
            await self._download(blob, partial)
            got = await asyncio.to_thread(_digest_of, partial)
            if got != blob.digest:
                raise DigestMismatch(f"layer of {self._reference}: its content has digest {got}, not {blob.digest}")
            os.replace(partial, file)
        finally:
            partial.unlink(missing_ok=True)

    async def _download(self, blob: Blob, partial: Path) -> None:
        """Download ``blob`` to the file ``partial``, resuming with Range requests when the connection breaks. Raises
        RuntimeServiceError after ``_ATTEMPTS`` consecutive attempts without progress.
        """
        import httpx

        from minik8s.componentbase import egress

        partial.touch()
        furthest, stalled = 0, 0
        while True:
            have = partial.stat().st_size
            headers = {"Range": f"bytes={have}-"} if have else {}
            async with _closing(await self._get(f"{self._base}/blobs/{blob.digest}{self._query}", headers)) as response:
                if response.status_code == 416 and have:  # nothing is left to fetch; the digest decides
                    return
                await self._check(response, f"{self._reference}: blob {blob.digest} is not in the registry")
                try:
                    if await self._save(response, blob, partial):
                        return
                    reason = "unexpected EOF"
                except httpx.TransportError as error:
                    reason = egress.describe(error)
            have = partial.stat().st_size
            furthest, stalled = (have, 0) if have > furthest else (furthest, stalled + 1)
            if stalled == _ATTEMPTS:
                raise RuntimeServiceError(
                    f"download of {blob.digest} from {response.url.netloc.decode()}{egress.via(response.url)} "
                    f"broke off at {furthest} of {blob.size} bytes: {reason}"
                )
            if stalled:
                await asyncio.sleep(_BACKOFF.delay(stalled - 1))

    async def _save(self, response: "httpx.Response", blob: Blob, partial: Path) -> bool:
        """Write the body to ``partial``; return whether the download is complete."""
        resumed = response.status_code == 206
        size, tracker = partial.stat().st_size if resumed else 0, progress.current()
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

    async def _get(self, url: str, headers: dict[str, str], limit: int = 0) -> "httpx.Response":
        """GET from the registry, answering its authentication challenge once. The caller closes the response."""
        import httpx

        target = httpx.URL(url)
        response = await self._send(target, headers, self._credentials(), limit)
        if response.status_code == 401 and _same_origin(response.url, target):
            try:
                again = await self._authenticate(response)
            except BaseException:
                await response.aclose()
                raise
            if again:
                await response.aclose()
                return await self._send(target, headers, self._credentials(), limit)
        return response

    def _credentials(self) -> dict[str, str]:
        """Return the Authorization header and the endpoint's configured headers. They may be sent only to the registry,
        never to another host that it redirects to.
        """
        headers = dict(self._endpoint.headers) if self._endpoint is not None else {}
        if self._authorization:
            headers = {name: value for name, value in headers.items() if name.lower() != "authorization"}
            headers["Authorization"] = self._authorization
        return headers

    async def _send(
        self, url: "httpx.URL", headers: dict[str, str], credentials: dict[str, str], limit: int = 0
    ) -> "httpx.Response":
        """Send a GET, retrying on throttling, server errors and transient network errors, and return the last response.
        A mirror is retried only on throttling.

        If ``limit`` is non-zero, a successful body of at most that many bytes is read into memory here, so that a
        failure while reading it is retried too.
        """
        import httpx

        from minik8s.componentbase import egress
        from minik8s.kubelet.images.responses import retry_after

        # As in containerd, a failing mirror gives way to the next host at once.
        last_host = self._endpoint is None or not self._endpoint.mirror
        retried = (*_THROTTLED, *_SERVER_ERRORS) if last_host else _THROTTLED
        transient = (httpx.TimeoutException, httpx.ReadError, httpx.WriteError, httpx.RemoteProtocolError)
        for attempt in range(1, _ATTEMPTS + 1):
            delay = _BACKOFF.delay(attempt - 1)
            try:
                response = await self._follow(url, headers, credentials)
                if limit and response.is_success:
                    return await _buffered(response, limit, f"{self._reference}: the response of {url.host}")
            except httpx.RequestError as error:
                if attempt == _ATTEMPTS or not last_host or not isinstance(error, transient):
                    host = error.request.url.netloc.decode()
                    raise RuntimeServiceError(
                        f"failed to do request to registry {host}: {str(error) or egress.describe(error)}"
                    ) from error
            else:
                delay = max(delay, retry_after(response.headers.get("retry-after", ""), time.time()) or 0.0)
                if response.status_code not in retried or attempt == _ATTEMPTS or delay > _MAX_RETRY_AFTER:
                    return response
                await response.aclose()
            await asyncio.sleep(delay)
        raise AssertionError("unreachable")

    async def _follow(self, url: "httpx.URL", headers: dict[str, str], credentials: dict[str, str]) -> "httpx.Response":
        """Follow redirects. ``credentials`` go only to the origin of ``url``, never to a CDN that it redirects to."""
        assert self._client is not None
        target = url
        for _redirect in range(_MAX_REDIRECTS):
            private = credentials if _same_origin(target, url) else {}
            request = self._client.build_request("GET", target, headers={**_PLAIN, **headers, **private})
            response = await self._client.send(request, stream=True)
            if not response.has_redirect_location:
                return response
            await response.aclose()
            target = self._resolve(target, response.headers["location"])
        raise RuntimeServiceError(f"{url.host}: stopped after {_MAX_REDIRECTS} redirects")

    def _resolve(self, base: "httpx.URL", text: str) -> "httpx.URL":
        import httpx

        try:
            return base.join(text)
        except (httpx.InvalidURL, ValueError) as e:
            raise RuntimeServiceError(f"{self._reference.host}: invalid URL: {e}") from None

    async def _authenticate(self, refused: "httpx.Response") -> bool:
        """Obtain credentials for the ``WWW-Authenticate`` challenge of the 401 response ``refused``. Return True if
        there is a new Authorization header with which to repeat the request.
        """
        from minik8s.kubelet.images.responses import challenges

        offered = challenges(refused.headers.get("www-authenticate", ""))
        user, password = self._auth.get("username", ""), self._auth.get("password", "")
        basic = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode() if user else ""
        if "realm" in offered.get("bearer", ()):
            self._authorization = f"Bearer {await self._token(refused.url, offered['bearer'], basic)}"
            return True
        if "basic" in offered and basic and not self._authorization:
            self._authorization = basic
            return True
        return False

    async def _token(self, registry: "httpx.URL", challenge: dict[str, str], basic: str) -> str:
        """Fetch a bearer token from the challenge's realm; anonymously when ``basic`` is empty."""
        realm = self._resolve(registry, challenge["realm"])
        if basic and realm.scheme != "https" and registry.scheme == "https":
            raise RuntimeServiceError(f"{self._reference.host} wants the login to be sent to {realm} in the clear")
        scopes = challenge.get("scope", "").split() or [f"repository:{self._reference.repository}:pull"]
        query = {"scope": scopes} | ({"service": [challenge["service"]]} if "service" in challenge else {})
        credentials = {"Authorization": basic} if basic else {}
        async with _closing(await self._send(realm.copy_merge_params(query), {}, credentials, _MAX_TOKEN)) as response:
            if response.status_code != 200:
                raise RuntimeServiceError(f"failed to authorize for {self._reference.name}: {await _failure(response)}")
            body = document(await _read(response, _MAX_TOKEN, f"the token of {realm}"), f"the answer of {realm}")
        token = body.get("token") or body.get("access_token")
        if not (isinstance(token, str) and token.isascii() and token.isprintable() and token):
            raise RuntimeServiceError(f"failed to authorize for {self._reference.name}: {realm} returned no token")
        return token

    async def _check(self, response: "httpx.Response", missing: str) -> None:
        """Raise for an error status, with the registry's own explanation."""
        assert self._origin is not None
        if response.is_success:
            return
        if response.status_code == 404:
            raise ImageNotFound(missing + await _explanation(response))
        if response.status_code in (401, 403) and _same_origin(response.url, self._origin):
            raise RuntimeServiceError(
                f"pull access denied for {self._reference.name}: the repository does not exist or needs other credentials"
                + await _explanation(response)
            )
        raise RuntimeServiceError(await _failure(response))


def _same_origin(one: "httpx.URL", other: "httpx.URL") -> bool:
    return (one.scheme, one.host, one.port) == (other.scheme, other.host, other.port)


async def _failure(response: "httpx.Response") -> str:
    from minik8s.componentbase import egress

    url = response.url.copy_with(query=None)  # the query may hold a signature
    wait = f" (Retry-After: {response.headers['retry-after'][:40]})" if "retry-after" in response.headers else ""
    return f"GET {url}{egress.via(url)} answers {response.status_code}{wait}{await _explanation(response)}"


async def _explanation(response: "httpx.Response") -> str:
    """Return the error message in a response's body, prefixed with ``": "`` for appending to our own message, or "" if
    it has none.
    """
    import httpx

    from minik8s.kubelet.images.responses import explanation

    try:
        text = explanation(await _read(response, _MAX_ERROR, "the error"))
    except (httpx.TransportError, InvalidImage):  # the status alone has to do
        return ""
    return f": {text}" if text else ""


async def _buffered(response: "httpx.Response", limit: int, what: str) -> "httpx.Response":
    """Read and close ``response``; return a copy whose body is in memory."""
    import httpx

    async with _closing(response):
        body = httpx.ByteStream(await _read(response, limit, what))
    return httpx.Response(response.status_code, headers=response.headers, stream=body, request=response.request)


def _digest_of(file: Path) -> str:
    with open(file, "rb") as source:
        return "sha256:" + hashlib.file_digest(source, "sha256").hexdigest()


async def _read(response: "httpx.Response", limit: int, what: str) -> bytes:
    data = b""
    async for chunk in response.aiter_raw():
        data += chunk
        if len(data) > limit:
            raise InvalidImage(f"{what} is larger than {limit} bytes")
    return data


@asynccontextmanager
async def _closing(response: "httpx.Response") -> AsyncIterator["httpx.Response"]:
    try:
        yield response
    finally:
        await response.aclose()
