"""Sends a handler's response or exception: negotiates the encoding, and records it for metrics and audit.

Upstream: ``k8s.io/apiserver/pkg/endpoints/handlers/responsewriters``.
"""

import asyncio
import contextlib
import logging
import time

import orjson

from minik8s.apimachinery.errors import StatusError, internal
from minik8s.apiserver import redaction
from minik8s.apiserver.encoding.negotiation import PROTOBUF_TYPE, prefers_protobuf, prefers_yaml
from minik8s.apiserver.encoding.pieces import PIECE_BYTES, whole
from minik8s.apiserver.metrics import Labels, Metrics, RequestTerminated
from minik8s.apiserver.protobuf import MalformedBody
from minik8s.apiserver.protobuf.encode import encode_body
from minik8s.apiserver.request import AuditRecorder, Request
from minik8s.apiserver.response import JSON, PROTOBUF, Response, Stream, error_response
from minik8s.apiserver.timeslice import ClientGone, sliced
from minik8s.util.host import installation

log = logging.getLogger(__name__)
#: How long a request keeps its flow-control seats while a large response is being sent.
_SENDING_SECONDS = 1.0
#: The verbs that upstream's metrics name otherwise than authorization does.
_METRIC_VERBS = {"create": "POST", "update": "PUT", "deletecollection": "DELETE"}
_LOADED_AT = time.time()


async def write_response(request: Request, response: Response | Stream, metrics: Metrics) -> None:
    """Send a response, converted to YAML or protobuf if the client asks for that. Returns when a stream has ended."""
    if request.inflight:
        metrics.inflight[request.inflight] -= 1
        request.inflight = ""
    audit = request.audit
    seconds = None
    if audit is not None:
        _record_head(audit, response)
    if isinstance(response, Stream):
        if audit is not None:
            audit.emit("ResponseStarted")
        request.release_seats()
    else:
        if response.content_type == JSON and len(response.body):  # a redirect has no body to convert
            if audit is not None:
                audit.record_response(response.body)
            accept = request.header(b"accept")
            if PROTOBUF_TYPE in accept:
                await _offer_protobuf(request, response)
            if response.content_type == JSON and prefers_yaml(accept):
                await sliced(response.to_yaml)
        seconds = time.perf_counter() - request.start_time
        if len(response.body) > PIECE_BYTES:
            # Sending is a good part of the work, but a slow reader must not hold seats for long.
            asyncio.get_running_loop().call_later(_SENDING_SECONDS, request.release_seats)
    labels = _labels(request)
    metrics.observe(labels, response.status, seconds)
    if request.waits and seconds is not None:
        metrics.exclude_wait(labels, seconds, sum(request.waits))
    request.responded = True
    request.status = response.status
    await response.send(request)


async def _offer_protobuf(request: Request, response: Response) -> None:
    """Re-encode a JSON response as protobuf if the client prefers that and the response's kind has that form."""
    if response.status == 406 or (response.status == 200 and request.info.verb == "list"):
        return  # nothing is acceptable, or the list handler has already chosen JSON
    accept = request.header(b"accept")
    if response.status >= 400 and accept.count("as=") > accept.count(","):
        return  # no clause accepts a plain Status, so upstream falls back to JSON
    await sliced(_to_preferred_protobuf, response, accept)


def _to_preferred_protobuf(response: Response, accept: str) -> None:
    obj = orjson.loads(whole(response.body))
    if not isinstance(obj, dict) or "kind" not in obj or "apiVersion" not in obj:
        return
    as_kind = obj["kind"] if obj["apiVersion"].startswith("meta.k8s.io/") else ""
    if prefers_protobuf(accept, as_kind):
        with contextlib.suppress(MalformedBody):  # a kind that has only JSON, such as a custom one
            response.body = encode_body(obj)
            response.content_type = PROTOBUF


async def write_document(request: Request, response: Response) -> None:
    """Send a discovery document without converting it to YAML or protobuf. The audit log records it without its body,
    and the request metrics do not count it.
    """
    if request.audit is not None:
        _record_head(request.audit, response)
    request.responded = True
    request.status = response.status
    await response.send(request)


def _cause(error: Exception) -> str:
    """Explain an unexpected exception. After an upgrade, a late import finds no module, or one that does not fit."""
    lacks_own_code = isinstance(error, ImportError) and (error.name or "").startswith("minik8s.")
    may_be_a_mismatch = isinstance(error, ImportError | AttributeError | TypeError | FileNotFoundError)
    if lacks_own_code or (may_be_a_mismatch and installation.last_change() > _LOADED_AT):
        return "minik8s's code has changed since this server started; on its machine, run: mk8s upgrade"
    return "the server hit a bug; see its log"


async def write_error(request: Request, error: Exception, metrics: Metrics) -> None:
    """Send a ``StatusError`` as its ``Status``. Any other exception is a bug: log its traceback and send 500.

    Re-raises the error if a response has already begun, so that uvicorn closes the connection.
    """
    if isinstance(error, ClientGone):
        _record_disconnect(request, metrics)
        return
    if request.responded:
        raise error
    if not isinstance(error, StatusError):
        log.error("%s %s", request.method, request.info.path, exc_info=error)
        error = internal(_cause(error))
    if isinstance(error, RequestTerminated):
        metrics.terminations[str(error.code), *_labels(request)] += 1
    if request.info.plural in redaction.CONFIDENTIAL:
        error = redaction.redacted(error)
    try:
        await write_response(request, error_response(error, request), metrics)
    except ClientGone:
        _record_disconnect(request, metrics)


def _record_disconnect(request: Request, metrics: Metrics) -> None:
    """Count and audit a request whose client left before the response as a 504, as upstream does."""
    if request.responded:
        return
    request.status = 504
    if request.audit is not None:
        request.audit.status = request.status
    metrics.observe(_labels(request), request.status, time.perf_counter() - request.start_time)


def _record_head(audit: AuditRecorder, response: Response | Stream) -> None:
    audit.status = response.status
    response.headers = [*response.headers, (b"audit-id", audit.id.encode("latin-1"))]


def _labels(request: Request) -> Labels:
    info = request.info
    verb = _METRIC_VERBS.get(info.verb) or info.verb.upper()
    if info.resource is None:
        return ("", "", "", "", verb, "")
    if info.subresource and info.is_long_running:
        verb = "CONNECT"
    elif verb == "PATCH" and "apply-patch" in request.header(b"content-type"):
        verb = "APPLY"
    if info.name or verb == "POST":
        scope = "resource"
    else:
        scope = "namespace" if info.namespace else "cluster"
    return (info.group, info.plural, scope, info.subresource, verb, info.version)
