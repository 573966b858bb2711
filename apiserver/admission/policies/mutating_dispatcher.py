"""Applies the matching MutatingAdmissionPolicies to an object in order. Upstream: ``policy/mutating/dispatcher.go``."""

from typing import Any

from minik8s.apimachinery.cel import Budget, EvaluationError
from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import Schema, schema_for, schema_of_kind
from minik8s.apiserver.admission.policies.mutating import MutatingPolicy, Mutation
from minik8s.apiserver.admission.policies.source import Invocation, PolicySource
from minik8s.apiserver.admission.reinvocation import reinvocation_context
from minik8s.apiserver.admission.webhooks.objects import to_storage_version
from minik8s.apiserver.admission.webhooks.review import kind_of
from minik8s.apiserver.admission_chain import Attributes

Called = Invocation[MutatingPolicy]


async def dispatch(policies: PolicySource[MutatingPolicy], attributes: Attributes) -> None:
    """Apply all matching policies to ``attributes.obj`` in place. Afterwards, reject the request if a policy failed
    whose ``failurePolicy`` is not ``Ignore``.
    """
    called = await policies.invocations(attributes)
    if not called:
        return
    failures = [(each, each.failure) for each in called if each.failure]
    rounds = reinvocation_context(attributes, "policies")
    rounds.begin(attributes)
    for each in called:
        who = _name(each)
        if each.failure or not rounds.asks(attributes, who):
            continue
        found = await _MutationRun(policies, each, attributes).run()
        if found is not None:
            failures += [(each, why) for why in found.failures]
            rounds.asked(attributes, who, changed=found.changed, wants_more=each.policy.is_asked_again)
    rounds.end(attributes)
    fatal = [(each, why) for each, why in failures if not each.policy.may_fail]
    if fatal:
        raise _denial_error(attributes, fatal)


def _name(called: Called) -> str:
    metadata = (called.param or {}).get("metadata") or {}
    binding = called.binding.name if called.binding else ""
    return "/".join((called.policy.name, binding, metadata.get("namespace") or "", metadata.get("name") or ""))


class _MutationRun:
    """Applies one mutating policy to a request's object, with one binding and one parameter object. ``changed`` and
    ``failures`` record the outcome.
    """

    def __init__(self, policies: PolicySource[MutatingPolicy], called: Called, attributes: Attributes) -> None:
        self._policies = policies
        self._called = called
        self._attributes = attributes
        self._authorizer = policies.context.authorizer
        self.changed = False
        self.failures: list[str] = []

    async def run(self) -> "_MutationRun | None":
        """Apply the policy's mutations and return self, or None if its match conditions are false."""
        policy = self._called.policy
        values = await self._values()
        try:
            if not await self._authorizer.resolve(lambda: policy.conditions.hold(policy.known(values, Budget()))):
                return None
        except EvaluationError as error:
            self.failures.append(str(error))
            return self
        for mutation in policy.mutations if self._attributes.obj is not None else ():
            try:
                if await self._apply(mutation, values):
                    values = await self._values()
            except EvaluationError as error:
                self.failures.append(str(error))
        return self

    async def _values(self) -> dict[str, Any]:
        values = await self._policies.values(self._attributes, self._called.row)
        return {**values, "params": self._called.param}

    async def _apply(self, mutation: Mutation, values: dict[str, Any]) -> bool:
        """Apply one mutation and return whether it changed the object."""
        attributes = self._attributes
        row = self._called.row
        before = self._attributes.obj
        assert before is not None, "the caller has checked"

        def evaluate() -> Any:
            budget = Budget()
            known = self._called.policy.known(values, budget)
            return mutation.applied(values["object"], _schema(row, attributes.subresource), known, budget)

        document = await self._authorizer.resolve(evaluate)
        if document == values["object"]:
            return False
        if attributes.operation == "CONNECT":
            raise EvaluationError("attempted to modify the object, which is not supported for this operation")
        new = await to_storage_version(self._policies.context, row, attributes, document, strict=mutation.is_json_patch)
        if new == before:
            return False
        before.clear()  # in place, so that other references see the change
        before.update(new)
        self.changed = True
        return True


def _schema(row: Resource, subresource: str) -> Schema | None:
    kind = kind_of(row, subresource)
    return schema_for(row) if kind[2] == row.kind else schema_of_kind(*kind)


def _denial_error(attributes: Attributes, failures: list[tuple[Called, str]]) -> StatusError:
    """Build the error for failed policies: the first failure is the message, and all are listed as causes."""
    messages = []
    for called, why in failures:
        name = called.policy.name
        binding = called.binding
        by = f"policy '{name}' with binding '{binding.name}'" if binding else f"policy {quote(name)}"
        messages.append(f"{by} denied request: {why}")
    error = attributes.forbidden("")
    error.message = messages[0]
    error.reason = "Forbidden" if failures[0][0].failure else "Invalid"
    causes: list[Object] = [{"message": message} for message in messages]
    error.details = {**(error.details or {}), "causes": causes}
    return error
