"""Calls the admission webhooks that match a request and applies their responses.

Mutating webhooks are called in sequence, each seeing the earlier changes; validating ones concurrently. A failed
call fails the request unless the webhook's ``failurePolicy`` is ``Ignore``. Any well-formed response is trusted.
Upstream: ``dispatcher.go`` of both webhook plugins.
"""

import asyncio
import logging
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from minik8s.apimachinery import errors
from minik8s.apimachinery.cel import EvaluationError
from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apimachinery.meta import new_uid
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.expressions import for_match_conditions, values_of
from minik8s.apiserver.admission.reinvocation import reinvocation_context
from minik8s.apiserver.admission.webhooks import audit_annotations, review
from minik8s.apiserver.admission.webhooks.hooks import Hook
from minik8s.apiserver.admission.webhooks.metrics import webhook_metrics
from minik8s.apiserver.admission.webhooks.objects import patched, versioned_objects
from minik8s.apiserver.admission.webhooks.review import AdmissionResponse, InvalidReview
from minik8s.apiserver.context import Context
from minik8s.apiserver.webhooks.client import CallFailed, WebhookClient
from minik8s.componentbase.tracing import tracehooks
from minik8s.util.formats import jsonvalue

log = logging.getLogger(__name__)
_SPAN_NAMES = {"admit": "Call mutating webhook", "validating": "Call validating webhook"}
_CONNECT_REMEDY = " in this cluster: let the webhook deny such a request instead, or remove CONNECT from its rules"


@contextmanager
def _waiting(attributes: Attributes) -> Iterator[None]:
    """Record the time in the block as spent waiting for webhooks."""
    started = time.perf_counter()
    try:
        yield
    finally:
        attributes.waits.append(time.perf_counter() - started)


class WebhookDispatcher:
    """Calls the currently configured mutating or validating webhooks; ``step`` says which of the two."""

    def __init__(self, context: Context, client: WebhookClient, hooks: Sequence[Hook], step: str) -> None:
        self._context = context
        self._client = client
        self._hooks = hooks
        self._step = step
        self._counters = webhook_metrics(context.metrics)
        self._namespaces = context.endpoint("", "namespaces")

    async def mutate(self, attributes: Attributes) -> None:
        """Call the mutating webhooks in order and patch ``attributes.obj`` in place. A change triggers a second
        admission pass.
        """
        rows = self._versions(attributes.resource)
        reinvocation = reinvocation_context(attributes, "webhooks")
        reinvocation.begin(attributes)
        for index, hook in enumerate(self._hooks):
            if not reinvocation.should_call(attributes, hook.uid):
                continue
            row = await self._match(hook, attributes, rows)
            if row is None:
                continue
            call_id = audit_annotations.call_id(attributes, index)
            with _waiting(attributes):
                response = await self._invoke(hook, row, attributes, call_id)
            patch = [] if response is None else response.patch
            changed = bool(patch) and await self._patch(hook, attributes, row, patch)
            audit_annotations.mutated(attributes, hook, call_id, patch, changed=changed)
            reinvocation.record_call(attributes, hook.uid, changed=changed, wants_more=hook.wants_reinvocation)
        reinvocation.end(attributes)

    async def validate(self, attributes: Attributes) -> None:
        """Call the validating webhooks concurrently, wait for all, and raise the first denial."""
        rows = self._versions(attributes.resource)
        matched = []
        for hook in self._hooks:
            row = await self._match(hook, attributes, rows)
            if row is not None:
                matched.append((hook, row))
        if not matched:
            return
        calls = [self._invoke(*match, attributes, f"round_0_index_{index}") for index, match in enumerate(matched)]
        with _waiting(attributes):
            outcomes = await asyncio.gather(*calls, return_exceptions=True)
        for outcome in outcomes:
            if isinstance(outcome, BaseException):
                raise outcome

    def _versions(self, resource: Resource) -> list[Resource]:
        """Return all served versions of the resource's stored objects."""
        return [row for row in self._context.endpoints if row.storage_prefix == resource.storage_prefix]

    async def _match(self, hook: Hook, attributes: Attributes, rows: list[Resource]) -> Resource | None:
        """Match a request against a webhook's rules, selectors and match conditions. Return the API resource that
        matched, which is the requested one or an equivalent version from ``rows``, or None.

        Raise 403 if a match condition fails to evaluate, unless the webhook's ``failurePolicy`` is ``Ignore``.
        """
        row = await hook.criteria.match(attributes, rows, self._labels_of)
        if row is None or hook.conditions is None:
            return row
        obj, old = await versioned_objects(self._context, row, attributes)
        conditions = hook.conditions
        authorizer = self._context.authorizer
        values = for_match_conditions(values_of(attributes, row, obj, old, authorizer))
        try:
            holds = await authorizer.resolve(lambda: conditions.hold(values))
        except EvaluationError as error:
            if hook.ignores_failures:
                return None
            raise errors.forbidden(attributes.resource, attributes.name, str(error)) from None
        return row if holds else None

    async def _labels_of(self, name: str) -> Mapping[str, str]:
        endpoint = self._namespaces
        entry = endpoint.cache.get(name)
        if entry is not None:
            return entry.attributes(endpoint.codec, endpoint.strategy.selectable_fields).labels
        live = await self._namespaces.read_from_store(name)  # it may just have been created
        if live is None:
            raise self._namespaces.not_found(name)
        return live[0]["metadata"].get("labels") or {}

    async def _invoke(
        self, hook: Hook, row: Resource, attributes: Attributes, call_id: str
    ) -> AdmissionResponse | None:
        """Call a webhook and return its response. Raise the webhook's denial as a StatusError.

        If the call fails, return None under ``failurePolicy: Ignore``, and raise 500 otherwise. ``row`` is the API
        resource in whose version the objects are sent, and ``call_id`` identifies the call in the audit log.
        """
        started = time.monotonic()
        name = hook.name
        step = self._step
        refusal: StatusError | None = None
        response: AdmissionResponse | None = None
        try:
            response = await self._call(hook, attributes, row)
            if not response.allowed:
                refusal = review.denied(name, response.status)
                self._counters.rejected(name, step, attributes, "no_error", refusal.code)
        except CallFailed as failure:
            text = f"failed calling webhook {quote(name)}: {failure}"
            if hook.ignores_failures:
                log.warning("%s; failing open", text)
                self._counters.failed_open(name, step)
                audit_annotations.failed_open(attributes, hook, step, call_id)
            else:
                refusal = errors.internal(text)
                self._counters.rejected(name, step, attributes, "calling_webhook_error", failure.code)
        self._counters.observe_call(name, step, attributes, time.monotonic() - started, rejected=refusal is not None)
        if refusal is not None:
            raise refusal
        return response

    async def _call(self, hook: Hook, attributes: Attributes, row: Resource) -> AdmissionResponse:
        """Send an AdmissionReview and return the validated response. Raises CallFailed."""
        if attributes.dry_run and not hook.supports_dry_run:
            raise errors.bad_request(f"admission webhook {quote(hook.name)} does not support dry run")
        if not hook.version:
            detail = "webhook does not accept known AdmissionReview versions (v1, v1beta1)"
            raise CallFailed(f"could not create admission objects: {detail}")
        uid = new_uid()
        obj, old = await versioned_objects(self._context, row, attributes)
        request_review = review.build_review(hook.version, uid, review.request(attributes, row), obj, old)
        try:
            with tracehooks.span(_SPAN_NAMES[self._step], hook.name, __name__, "client"):
                response_review = await self._client.ask(hook.client, request_review, hook.seconds)
        except CallFailed as failure:
            raise CallFailed(f"failed to call webhook: {failure}", failure.code) from None

        try:
            response = review.parse_response(response_review, hook.version, uid, mutating=self._step == "admit")
        except InvalidReview as error:
            raise CallFailed(f"received invalid webhook response: {error}", 503) from None
        attributes.warnings += response.warnings
        audit_annotations.record_response_annotations(attributes, hook, response.annotations)
        return response

    async def _patch(self, hook: Hook, attributes: Attributes, row: Resource, operations: list[object]) -> bool:
        """Apply a webhook's JSON patch to the object and return whether it changed."""
        if attributes.obj is None or attributes.operation == "CONNECT":
            why = "attempted to modify the object, which is not supported for this operation"
            remedy = _CONNECT_REMEDY if attributes.operation == "CONNECT" else ""
            raise errors.internal(f"admission webhook {quote(hook.name)} {why}{remedy}")
        try:
            new = await patched(self._context, row, attributes, operations)
        except StatusError:
            self._counters.rejected(hook.name, self._step, attributes, "apiserver_internal_error", 0)
            raise
        if jsonvalue.equal(new, attributes.obj):
            return False
        attributes.obj.clear()  # in place, so that other references see the change
        attributes.obj.update(new)
        return True
