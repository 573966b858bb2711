"""Applies the matching MutatingAdmissionPolicies to an object in order. Upstream: ``policy/mutating/dispatcher.go``."""

from typing import Any

from minik8s.apimachinery.cel import Budget, EvaluationError
from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import DecodeError, Schema, decode_typed, schema_for, schema_of_kind
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.policies.mutating import MutatingPolicy, Mutation
from minik8s.apiserver.admission.policies.source import Invocation, PolicySource
from minik8s.apiserver.admission.reinvocation import reinvocation_context
from minik8s.apiserver.admission.webhooks.objects import to_storage_version
from minik8s.apiserver.admission.webhooks.review import kind_of
from minik8s.apiserver.endpoint import copy_of
from minik8s.util.formats import jsonvalue

type MutatingInvocation = Invocation[MutatingPolicy]


async def dispatch(policies: PolicySource[MutatingPolicy], attributes: Attributes) -> None:
    """Apply all matching policies to ``attributes.obj`` in place. Afterwards, reject the request if a policy failed
    whose ``failurePolicy`` is not ``Ignore``.
    """
    invocations = await policies.invocations(attributes)
    if not invocations:
        return
    failures = [(invocation, invocation.failure) for invocation in invocations if invocation.failure]
    reinvocation = reinvocation_context(attributes, "policies")
    reinvocation.begin(attributes)
    has_changed = False
    with_conditions: set[str] = set()  # the API versions in which a match condition has read the objects
    for invocation in invocations:
        if invocation.failure:
            continue
        key = _invocation_key(invocation)
        if invocation.policy.has_conditions:
            with_conditions.add(invocation.row.api_version)
        run = _MutationRun(policies, invocation, attributes, is_plain=invocation.row.api_version not in with_conditions)
        # The second pass evaluates every policy's match conditions, which may fail on the mutated object.
        if await run.matches() and reinvocation.should_call(attributes, key):
            await run.mutate()
            has_changed |= run.changed
            wants_more = invocation.policy.wants_reinvocation
            reinvocation.record_call(attributes, key, changed=run.changed, wants_more=wants_more)
        failures += [(invocation, reason_text) for reason_text in run.failures]
    if has_changed:  # unlike a webhook, a policy is also reinvoked after its own change
        reinvocation.schedule_candidates()
    reinvocation.end(attributes)
    fatal = [
        (invocation, reason_text) for invocation, reason_text in failures if not invocation.policy.ignores_failures
    ]
    if fatal:
        raise _denial_error(attributes, fatal)


def _invocation_key(invocation: MutatingInvocation) -> str:
    metadata = (invocation.param or {}).get("metadata") or {}
    binding = invocation.binding.name if invocation.binding else ""
    return "/".join((invocation.policy.name, binding, metadata.get("namespace") or "", metadata.get("name") or ""))


class _MutationRun:
    """Applies one mutating policy to a request's object, with one binding and one parameter object. ``changed`` and
    ``failures`` record the outcome.

    ``is_plain`` shows it a built-in object as plain JSON, as upstream does until a match condition has read it.
    """

    def __init__(
        self,
        policies: PolicySource[MutatingPolicy],
        invocation: MutatingInvocation,
        attributes: Attributes,
        *,
        is_plain: bool,
    ) -> None:
        self._policies = policies
        self._invocation = invocation
        self._attributes = attributes
        self._is_plain = is_plain
        self._authorizer = policies.context.authorizer
        self.changed = False
        self.failures: list[str] = []

    async def matches(self) -> bool:
        """Return whether the policy's match conditions hold. An error in them is recorded as a failure."""
        policy = self._invocation.policy
        if not policy.has_conditions:
            return True
        values = await self._values()
        try:
            return await self._authorizer.resolve(lambda: policy.matches(values))
        except EvaluationError as error:
            self.failures.append(str(error))
            return False

    async def mutate(self) -> None:
        """Apply the policy's mutations in order."""
        if self._attributes.obj is None:
            return
        values = await self._values()
        for mutation in self._invocation.policy.mutations:
            try:
                if await self._apply(mutation, values):
                    values = await self._values()
            except EvaluationError as error:
                self.failures.append(str(error))

    async def _values(self) -> dict[str, Any]:
        values = await self._policies.values(self._attributes, self._invocation.row, is_plain=self._is_plain)
        return {**values, "params": self._invocation.param}

    async def _apply(self, mutation: Mutation, values: dict[str, Any]) -> bool:
        """Apply one mutation and return whether it changed the object."""
        attributes = self._attributes
        row = self._invocation.row
        obj = self._attributes.obj
        assert obj is not None, "the caller has checked"
        shown = values["object"] if self._is_plain else copy_of(values["object"])

        def evaluate() -> Any:
            budget = Budget()
            variables = self._invocation.policy.with_variables(values, budget)
            schema = _schema(row, attributes.subresource)
            return mutation.applied(shown, schema, variables, budget, is_built_in=row.definition is None)

        document = await self._authorizer.resolve(evaluate)
        _check_version(row, attributes)
        if jsonvalue.equal(document, shown):
            return False
        if attributes.operation == "CONNECT":
            raise EvaluationError(
                "attempted to modify the options of a connection, which this cluster does not support: deny the "
                "request with a validating policy instead, or remove CONNECT from the policy's rules"
            )
        if not mutation.is_json_patch and row.definition is None:
            _check_decodes(document, row, attributes.subresource)
        new = await to_storage_version(self._policies.context, row, attributes, document, strict=mutation.is_json_patch)
        if jsonvalue.equal(new, obj):
            return False
        obj.clear()  # in place, so that other references see the change
        obj.update(new)
        self.changed = True
        return True


def _check_version(row: Resource, attributes: Attributes) -> None:
    """Raise EvaluationError if a built-in kind was matched in another version. Upstream cannot convert it back."""
    matched, requested = (kind_of(each, attributes.subresource) for each in (row, attributes.resource))
    if row.definition is None and matched != requested:
        raise EvaluationError(
            f"converting ({matched[1]}.{matched[2]}) to ({requested[1]}.{requested[2]}): unknown conversion: "
            f"add {attributes.resource.api_version} to the policy's rules, or set its matchPolicy to Exact"
        )


def _check_decodes(document: Object, row: Resource, subresource: str) -> None:
    """Raise EvaluationError for a merged value that only the kind's decoder refuses, such as an invalid quantity."""
    group, version, kind = kind_of(row, subresource)
    try:
        decode_typed(document, row, kind=(group, version, kind))
    except (DecodeError, StatusError) as error:
        detail = f"unable to convert unstructured object to {group}/{version}, Kind={kind}: {error}"
        raise EvaluationError(detail) from None


def _schema(row: Resource, subresource: str) -> Schema | None:
    kind = kind_of(row, subresource)
    return schema_for(row) if kind[2] == row.kind else schema_of_kind(*kind)


def _denial_error(attributes: Attributes, failures: list[tuple[MutatingInvocation, str]]) -> StatusError:
    """Build the error for failed policies: the first failure is the message, and all are listed as causes."""
    messages = []
    for invocation, reason_text in failures:
        name = invocation.policy.name
        binding = invocation.binding
        source = f"policy '{name}' with binding '{binding.name}'" if binding else f"policy {quote(name)}"
        messages.append(f"{source} denied request: {reason_text}")
    first_invocation, _ = failures[0]
    error = attributes.forbidden("")
    error.message = messages[0]
    error.reason = "Forbidden" if first_invocation.failure else "Invalid"
    causes: list[Object] = [{"message": message} for message in messages]
    error.details = {**(error.details or {}), "causes": causes}
    return error
