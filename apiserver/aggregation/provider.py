"""Tracks the extension server of one APIService: its address, availability, discovery and schemas.

The server is checked in the background: after each relevant change, every 30 seconds, and with back-off while it
fails.
"""

import asyncio
import hashlib
import logging
import ssl
from contextlib import suppress
from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema import DecodeError, parse_json
from minik8s.apiserver.aggregation.identity import AGGREGATOR, headers_of
from minik8s.apiserver.context import Context
from minik8s.apiserver.discovery import conversion
from minik8s.apiserver.endpoint import copy_of
from minik8s.apiserver.handlers import commit
from minik8s.apiserver.registry.apiservice import AVAILABLE
from minik8s.apiserver.webhooks.client import CallFailed, read, trust
from minik8s.apiserver.webhooks.services import find, resolve
from minik8s.net import httpstream
from minik8s.net.httpstream import HttpError, Location
from minik8s.net.tls import unverified
from minik8s.util import wait
from minik8s.util.backoff import Backoff

log = logging.getLogger(__name__)
MANAGER = "kube-apiserver"
_CHECK_SECONDS = 30.0
_TIMEOUT_SECONDS = 5.0
_RETRY = Backoff(0.1, cap=_CHECK_SECONDS)
#: Size limits in bytes: for discovery and the OpenAPI v3 index, and for an OpenAPI v2 document.
_MAX_DISCOVERY_BYTES = 1 << 20
_MAX_DOCUMENT_BYTES = 4 << 20
#: One attempt first; if it fails, enough concurrent ones to match upstream's total.
_ATTEMPTS = (1, 4)


class Provider:
    """Tracks the extension API server behind one APIService, and keeps the APIService's Available condition current.

    ``resources`` lists the server's resources in aggregated discovery format. ``fresh`` is true if the latest
    discovery check returned that list.
    """

    def __init__(self, context: Context, obj: Object) -> None:
        self._context = context
        self._apiservices = context.endpoint("apiregistration.k8s.io", "apiservices")
        self.name: str = obj["metadata"]["name"]
        self.group: str = obj["spec"].get("group", "")
        self.version: str = obj["spec"]["version"]
        self.resources: list[Object] = []
        self.fresh = False
        self.schema = ""
        """The hash of its OpenAPI v3 document; empty if it has none."""
        self.document = b""
        """Its raw OpenAPI v2 document; empty if it has none."""
        self._document_version: object = None
        self._spec: Object = {}
        self._tls: ssl.SSLContext | None = None
        self._recheck = asyncio.Event()
        self.update(obj)
        self._task = asyncio.create_task(self._monitor(), name=f"apiservice {self.name}")

    def update(self, obj: Object) -> None:
        """Apply an update of the APIService, and recheck the server if the spec changed."""
        self.available = meta.condition_is_true(obj, AVAILABLE)
        if obj["spec"] != self._spec:
            self._spec = obj["spec"]
            self._tls = None
            self.recheck()

    def recheck(self) -> None:
        """Schedule an immediate availability check."""
        self._recheck.set()

    def close(self) -> None:
        self._task.cancel()

    @property
    def service_key(self) -> str:
        """Return the ``namespace/name`` key of the APIService's Service."""
        return f"{self._spec['service']['namespace']}/{self._spec['service']['name']}"

    @property
    def root(self) -> str:
        return f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"

    def location(self) -> Location:
        """Resolve the server's address. Raises StatusError if its Service has no endpoint, and CallFailed for an
        unreadable CA or certificate.
        """
        service = self._spec["service"]
        host, port = resolve(self._context, service["namespace"], service["name"], service["port"])
        if self._tls is None:
            self._tls = self._tls_context()
        return Location(host, port, self._tls, f"{service['name']}.{service['namespace']}.svc")

    def _tls_context(self) -> ssl.SSLContext:
        options = self._context.options
        skips_verification = self._spec.get("insecureSkipTLSVerify")
        tls = unverified.context() if skips_verification else trust(self._spec.get("caBundle") or "")
        if options.proxy_client_cert_file:
            try:
                tls.load_cert_chain(options.proxy_client_cert_file, options.proxy_client_key_file or None)
            except OSError as error:  # includes ssl.SSLError
                raise CallFailed(f"the client certificate of this server cannot be used: {error}") from None
        return tls

    # --- availability

    async def _monitor(self) -> None:
        await self._context.informed.wait()
        failures = 0
        while True:
            self._recheck.clear()
            self._tls = None  # our client certificate may have been renewed
            try:
                condition = await self._availability()
                await self._update_condition(condition)
                failures = failures + 1 if condition["reason"] == "FailedDiscoveryCheck" else 0
            except StatusError as error:
                log.warning("cannot update the status of APIService %s: %s", self.name, error.message)
                failures += 1
            except Exception:
                log.exception("APIService %s", self.name)  # keep checking, whatever the server returned
                failures += 1
            seconds = _RETRY.delay(failures) if failures else _CHECK_SECONDS
            await wait.for_event(self._recheck, seconds)

    async def _availability(self) -> Object:
        reference = self._spec["service"]
        service = find(self._context, "services", reference["namespace"], reference["name"])
        endpoints = find(self._context, "endpoints", reference["namespace"], reference["name"])
        condition = unreachable(reference, service, endpoints)
        if condition is None:
            condition = after_discovery_check(await self._check_discovery_with_retries())
        if condition["status"] == "True":
            await self._fetch_openapi()
        else:
            self.fresh = False
        return condition

    async def _check_discovery_with_retries(self) -> str:
        """Return the last error message if every discovery check fails, else an empty string."""
        for attempts in _ATTEMPTS:
            errors = await asyncio.gather(*(self._check_discovery() for _ in range(attempts)))
            if "" in errors:
                return ""
        return errors[-1]

    async def _check_discovery(self) -> str:
        """Fetch the server's discovery document; return the error message, or an empty string on success."""
        try:
            url = self.location().url(self.root)
        except (StatusError, CallFailed) as error:
            return str(error)
        try:
            status, body = await self._get(self.root)
        except HttpError as error:
            return f"failing or missing response from {url}: Get {quote(url)}: {error}"
        if not 200 <= status < 300:
            return f"failing or missing response from {url}: bad status from {url}: {status}"
        try:
            self.resources = conversion.to_aggregated(_parse_body(body))
            self.fresh = True
        except ValueError as error:
            log.info("invalid discovery document from APIService %s: %s", self.name, error)
            self.fresh = False
        return ""

    async def _fetch_openapi(self) -> None:
        try:
            status, body = await self._get("/openapi/v3")
            paths = _parse_body(body).get("paths") if status == 200 else None
            entry = paths.get(self.root[1:]) if isinstance(paths, dict) else None
        except (HttpError, StatusError, CallFailed, ValueError, AttributeError) as error:
            log.info("no schemas from APIService %s: %s", self.name, error)
            return
        self.schema = hashlib.sha256(repr(entry).encode()).hexdigest().upper() if entry else ""
        # Fetch the large v2 document only if the API seems to have changed.
        api_state = (self.schema, self.resources)
        if api_state != self._document_version:
            with suppress(HttpError, StatusError, CallFailed):
                status, body = await self._get("/openapi/v2", _MAX_DOCUMENT_BYTES)
                self.document = body if status == 200 else b""
                self._document_version = api_state

    async def _get(self, path: str, max_bytes: int = _MAX_DISCOVERY_BYTES) -> tuple[int, bytes]:
        """GET a path from the server and return the status and body. Raises HttpError on failure or timeout."""
        location = self.location()
        headers = [("Host", location.authority), ("Accept", "application/json"), *headers_of(AGGREGATOR)]
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                response = await httpstream.send(location, "GET", path, [*headers, ("Connection", "close")])
                try:
                    return response.status, await read(response, max_bytes)
                finally:
                    response.close()
        except TimeoutError:
            reason = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
            raise HttpError(reason) from None

    async def _update_condition(self, condition: Object) -> None:
        """Update the APIService's Available condition if it has changed."""
        entry = self._apiservices.cache.get(self.name)
        if entry is None or not _differs(self._apiservices.decode_entry(entry), condition):
            return
        now = meta.now_rfc3339()

        async def modify(current: Object) -> Object:
            new = copy_of(current)
            if current["spec"] == self._spec and _differs(current, condition):
                meta.set_condition(new.setdefault("status", {}), condition, now)
                return self._apiservices.with_managed_fields(current, new, MANAGER, "status")
            return new

        try:
            await commit.update(self._apiservices, self.name, self.name, modify)
        except StatusError as error:
            if error.code != 404:
                raise


def _differs(obj: Object, condition: Object) -> bool:
    existing = meta.get_condition(obj, AVAILABLE) or {}
    return any(existing.get(field) != value for field, value in condition.items())


def _parse_body(body: bytes) -> Any:
    """Parse a JSON body. Raises ValueError if it is invalid."""
    try:
        return parse_json(body)[0]
    except DecodeError as error:
        raise ValueError(str(error)) from None


def _condition(status: str, reason: str, message: str) -> Object:
    return {"type": AVAILABLE, "status": status, "reason": reason, "message": message}


def unreachable(reference: Object, service: Object | None, endpoints: Object | None) -> Object | None:
    """Return a False condition if the APIService's Service has no usable endpoints; None if only a request can tell."""
    name = f"service/{reference['name']} in {quote(reference['namespace'])}"
    port = reference["port"]
    if service is None:
        return _condition("False", "ServiceNotFound", f"{name} is not present")
    if service["spec"].get("type") != "ClusterIP":
        return None
    port_names = [p.get("name", "") for p in service["spec"].get("ports") or () if p["port"] == port]
    if not port_names:
        return _condition("False", "ServicePortError", f"{name} is not listening on port {port}")
    if endpoints is None:
        return _condition("False", "EndpointsNotFound", f"cannot find endpoints for {name}")
    if not any(_has_ready_port(subset, port_names[0]) for subset in endpoints.get("subsets") or ()):
        text = f"endpoints for {name} have no addresses with port name {quote(port_names[0])}"
        return _condition("False", "MissingEndpoints", text)
    return None


def _has_ready_port(subset: Object, port: str) -> bool:
    return bool(subset.get("addresses")) and any(p.get("name", "") == port for p in subset.get("ports") or ())


def after_discovery_check(complaint: str) -> Object:
    """Return the condition after a discovery check. ``complaint`` is its error, or empty on success."""
    if complaint:
        return _condition("False", "FailedDiscoveryCheck", complaint)
    return _condition("True", "Passed", "all checks passed")
