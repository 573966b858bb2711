"""Collects the audit data of one request, and builds its ``Event`` for each stage."""

import logging
from collections.abc import Sequence
from typing import Any, Protocol

import orjson

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object, format_micro, new_uid
from minik8s.apiserver import redaction
from minik8s.apiserver.audit.policy import LEVELS, REQUEST, REQUEST_RESPONSE, Decision
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.encoding.pieces import Pieces, whole
from minik8s.apiserver.handlers.decode import PROTOBUF, from_protobuf, media_type
from minik8s.apiserver.request import Receive, Request
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
#: The most characters kept of a client's ``Audit-ID``, which correlates the logs of several servers.
_MAX_ID_LENGTH = 64
_ANNOTATION = "authorization.k8s.io/"
_OMITTED = "audit.minik8s.io/omitted"
#: The prefix of the annotations that record mutating webhooks' patches.
PATCHES = "patch.webhook.admission.k8s.io/"


class Backend(Protocol):
    """A destination of audit events."""

    def write(self, line: bytes) -> None:
        """Accept one event, as a line of JSON."""


class AuditContext:
    """The audit data of one request, filled in as the request is served."""

    def __init__(
        self,
        request: Request,
        user: User,
        action: Action,
        decision: Decision,
        received: float,
        backends: Sequence[Backend] = (),
    ) -> None:
        self._backends = backends
        self.decision = decision
        self.received = received
        self.id = request.header(b"audit-id")[:_MAX_ID_LENGTH] or new_uid()
        self.status = 0
        self.request_body = b""
        self.response_body = b""
        self.annotations: dict[str, str] = {}
        self.impersonation_constraint = ""
        self._request = request
        self._user = user
        self._verb = action.verb or request.method.lower()

    def capture_body(self, receive: Receive) -> Receive:
        """Wrap ``receive`` to record a write's body. Even the Metadata level needs it, because a POST's path lacks the
        object's name.
        """
        if self._verb not in ("create", "update", "patch") or self._request.info.subresource == "proxy":
            return receive

        async def receive_and_record() -> Any:
            message = await receive()
            self.request_body += message.get("body", b"")  # bounded by the request size limit
            return message

        return receive_and_record

    @property
    def wants_response(self) -> bool:
        """Whether the event needs the response body: at the RequestResponse level, or for an error."""
        return self.decision.level >= REQUEST_RESPONSE or self.status >= 400

    def record_decision(self, allowed: bool, reason: str) -> None:
        self.annotations[_ANNOTATION + "decision"] = "allow" if allowed else "forbid"
        self.annotations[_ANNOTATION + "reason"] = reason

    def record_response(self, body: bytes | Pieces) -> None:
        """Keep a JSON response body if the event needs it. Set ``status`` first."""
        if self.wants_response:
            self.response_body = whole(body)

    def emit(self, stage: str) -> None:
        """Write the event of a stage to every backend, unless the policy omits that stage."""
        if stage in self.decision.omitted:
            return
        for backend in self._backends:
            try:
                backend.write(self.line(stage))
            except Exception:
                # As upstream by default, a failing backend does not fail the request.
                log.exception("failed to write an audit event of request %r", self.id)

    def line(self, stage: str) -> bytes:
        """Return the event for a stage as one line of JSON."""
        request = self._request
        event: Object = {
            "kind": "Event",
            "apiVersion": "audit.k8s.io/v1",
            "level": LEVELS[self.decision.level],
            "auditID": self.id,
            "stage": stage,
            "requestURI": _uri(request),
            "verb": self._verb,
            "user": self._user.info(),
        }
        if request.user is not self._user:
            event["impersonatedUser"] = request.user.info()
        if self.impersonation_constraint:
            event["authenticationMetadata"] = {"impersonationConstraint": self.impersonation_constraint}
        event["sourceIPs"] = _source_ips(request)
        if agent := request.header(b"user-agent"):
            event["userAgent"] = agent
        request_object = self._request_object()
        if request.info.is_resource:
            event["objectRef"] = _object_reference(request, request_object)
        if stage != "RequestReceived":
            self._add_response(event, request_object)
        event["requestReceivedTimestamp"] = format_micro(self.received)
        event["stageTimestamp"] = format_micro(self.received if stage == "RequestReceived" else current_world().time())
        annotations = {**self.annotations, **self._admission_annotations()}
        if annotations:
            event["annotations"] = annotations
        return orjson.dumps(event) + b"\n"

    def _add_response(self, event: Object, request_object: Any) -> None:
        response_object = _parse_json(self.response_body)
        if isinstance(response_object, dict) and response_object.get("kind") == "Status":
            if self._may_quote_credentials():
                error = StatusError.from_status(response_object)
                response_object = StatusError(error.code, error.reason, redaction.summary(error)).status()
            event["responseStatus"] = {k: v for k, v in response_object.items() if k not in ("kind", "apiVersion")}
        else:
            event["responseStatus"] = {"metadata": {}, "code": self.status}
        if self.decision.level >= REQUEST:
            self._add_object(event, "requestObject", request_object)
        if self.decision.level >= REQUEST_RESPONSE:
            self._add_object(event, "responseObject", response_object)

    def _may_quote_credentials(self) -> bool:
        """Return whether this is a refused write to a Secret or a token review, and the policy records no bodies."""
        refused_write = self.status >= 400 and self._request.method != "GET"
        return refused_write and self.decision.level < REQUEST and self._request.info.plural in redaction.CONFIDENTIAL

    def _add_object(self, event: Object, field: str, obj: Any) -> None:
        """Add a request or response object to the event. One too deeply nested to serialize is omitted, so that it
        cannot suppress the event.
        """
        if obj is None:
            return
        try:
            event[field] = orjson.Fragment(orjson.dumps(self._without_managed_fields(obj)))
        except TypeError:
            self.annotations[_OMITTED] = "nested too deeply"

    def _admission_annotations(self) -> dict[str, str]:
        """Return admission's annotations. Webhook patches are left out at the Metadata level, since they may contain
        object data.
        """
        recorded = self._request.annotations
        if self.decision.level >= REQUEST:
            return recorded
        return {key: value for key, value in recorded.items() if not key.startswith(PATCHES)}

    def _request_object(self) -> Any:
        """Decode the recorded request body without validating it; return None if it cannot be parsed."""
        if media_type(self._request) != PROTOBUF:
            return _parse_json(self.request_body)
        try:
            return from_protobuf(self.request_body) if self.request_body else None
        except StatusError:
            return None

    def _without_managed_fields(self, obj: Any) -> Any:
        """Strip ``managedFields`` from an object or a list's items, if the policy says so."""
        if not self.decision.omit_managed_fields or not isinstance(obj, dict):
            return obj
        items = obj.get("items")
        for item in (obj, *(items if isinstance(items, list) else ())):
            if isinstance(item, dict) and isinstance(item.get("metadata"), dict):
                item["metadata"].pop("managedFields", None)
        return obj


def _parse_json(body: bytes) -> Any:
    """Parse a JSON body; return None if it is empty or invalid."""
    try:
        return orjson.loads(body) if body else None
    except orjson.JSONDecodeError:
        return None


def _uri(request: Request) -> str:
    query = request.scope["query_string"]
    path = request.scope.get("raw_path") or request.scope["path"].encode()
    uri: bytes = path + b"?" + query if query else path
    return uri.decode("latin-1")


def _source_ips(request: Request) -> list[str]:
    """Return the source IPs: the ``X-Forwarded-For`` chain, then the connection's peer."""
    forwarded = [part.strip() for part in request.header(b"x-forwarded-for").split(",") if part.strip()]
    client = request.scope.get("client")
    return forwarded + ([client[0]] if client and client[0] not in forwarded else [])


def _object_reference(request: Request, request_body: Any) -> Object:
    info = request.info
    metadata = request_body.get("metadata") if isinstance(request_body, dict) else None
    metadata = metadata if isinstance(metadata, dict) else {}
    reference = {
        "resource": info.plural,
        "namespace": info.namespace or metadata.get("namespace"),
        "name": info.name or metadata.get("name"),
        "uid": metadata.get("uid"),
        "apiGroup": info.group,
        "apiVersion": info.version,
        "resourceVersion": metadata.get("resourceVersion"),
        "subresource": info.subresource,
    }
    return {key: value for key, value in reference.items() if value and isinstance(value, str)}
