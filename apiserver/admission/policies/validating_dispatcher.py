"""Evaluates the matching ValidatingAdmissionPolicies for a request. Upstream: ``policy/validating/dispatcher.go``."""

from functools import partial
from typing import Any, Final

import orjson

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.policies.source import Binding, PolicySource
from minik8s.apiserver.admission.policies.validating import Denial, ValidatingPolicy

#: The audit annotation that records the failed validations.
_FAILURE: Final = "validation.policy.admission.k8s.io/validation_failure"
_MAX_AUDITED: Final = 50
_CODES: Final = {"Forbidden": 403, "Unauthorized": 401, "RequestEntityTooLarge": 413}


async def validate(policies: PolicySource[ValidatingPolicy], attributes: Attributes) -> None:
    """Evaluate all matching policies, add their warnings to the response, and raise the first denial."""
    refusals: list[tuple[str, Denial]] = []
    audited: list[Object] = []
    values_by_version: dict[Resource, dict[str, Any]] = {}
    for policy, binding, row, param, failure in await policies.invocations(attributes):
        if failure or binding is None:
            if not policy.ignores_failures:
                refusals.append((_describe(policy, binding), Denial(failure)))
            continue
        if row not in values_by_version:
            values_by_version[row] = await policies.values(attributes, row)
        evaluate = partial(policy.evaluate, {**values_by_version[row], "params": param})
        denials, annotations = await policies.context.authorizer.resolve(evaluate)
        refusals += _apply_actions(policy, binding, denials, annotations, attributes)
        if "Audit" in binding.actions:
            audited += [_audit_entry(policy, binding, denial) for denial in denials if not denial.is_unconditional]
    if audited:
        attributes.annotations.setdefault(_FAILURE, orjson.dumps(audited[:_MAX_AUDITED]).decode())
    if refusals:
        raise _denial_error(attributes, *refusals[0])


def _describe(policy: ValidatingPolicy, binding: Binding | None) -> str:
    return f"ValidatingAdmissionPolicy '{policy.name}'" + (f" with binding '{binding.name}'" if binding else "")


def _apply_actions(
    policy: ValidatingPolicy,
    binding: Binding,
    denials: list[Denial],
    annotations: dict[str, str],
    attributes: Attributes,
) -> list[tuple[str, Denial]]:
    """Apply a binding's ``validationActions`` to a policy's result, and return the denials that reject the request."""
    source = _describe(policy, binding)
    unconditional = [denial for denial in denials if denial.is_unconditional]
    denials = [denial for denial in denials if not denial.is_unconditional]
    if "Warn" in binding.actions:
        attributes.warnings += [f"Validation failed for {source}: {denial.message}" for denial in denials]
    for key, value in annotations.items():
        existing = attributes.annotations.get(key)
        # With parameters, or several bindings, there may be several values.
        if existing is None or value not in existing.split(", "):
            attributes.annotations[key] = value if existing is None else f"{existing}, {value}"
    rejecting = denials + unconditional if "Deny" in binding.actions else unconditional
    return [(source, denial) for denial in rejecting]


def _audit_entry(policy: ValidatingPolicy, binding: Binding, denial: Denial) -> Object:
    """Return a failed validation's entry in the audit annotation."""
    return {
        "message": denial.message, "policy": policy.name, "binding": binding.name, "expressionIndex": denial.place,
        "validationActions": binding.actions,
    }  # fmt: skip


def _denial_error(attributes: Attributes, source: str, denial: Denial) -> StatusError:
    message = f"{source} denied request: {denial.message}"
    error = attributes.forbidden(message)
    error.reason = denial.reason or "Invalid"
    error.code = _CODES.get(error.reason, 422)
    error.details = {**(error.details or {}), "causes": [{"message": message}]}
    return error
