"""Audit annotations about admission webhook calls, under upstream's keys."""

import orjson

from minik8s.apimachinery.names import qualified_name
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.webhooks.hooks import Hook

_STEPS = {"admit": "mutation", "validating": "validating"}


def call_id(attributes: Attributes, index: int) -> str:
    """Return a call's id in audit annotations: ``round_0_index_2`` is the third webhook in the first pass."""
    return f"round_{int(attributes.is_reinvocation)}_index_{index}"


def record_response_annotations(attributes: Attributes, hook: Hook, annotations: dict[str, str]) -> None:
    """Record the ``auditAnnotations`` of a webhook's response, skipping invalid keys as upstream does."""
    for key, text in annotations.items():
        if not qualified_name(f"{hook.name}/{key}"):
            attributes.annotations.setdefault(f"{hook.name}/{key}", text)


def failed_open(attributes: Attributes, hook: Hook, step: str, where: str) -> None:
    """Record that a failed call was ignored. ``where`` is the call's id."""
    attributes.annotations[f"failed-open.{_STEPS[step]}.webhook.admission.k8s.io/{where}"] = hook.name


def mutated(attributes: Attributes, hook: Hook, where: str, patch: list[object], *, changed: bool) -> None:
    """Record a mutating webhook's call and its patch. ``where`` is the call's id."""
    identity = {"configuration": hook.configuration, "webhook": hook.name}
    value = {**identity, "mutated": changed}
    attributes.annotations[f"mutation.webhook.admission.k8s.io/{where}"] = orjson.dumps(value).decode()
    if patch:
        value = {**identity, "patch": patch, "patchType": "JSONPatch"}
        attributes.annotations[f"patch.webhook.admission.k8s.io/{where}"] = orjson.dumps(value).decode()
