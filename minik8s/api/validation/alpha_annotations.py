"""Validation of the annotations that once held taints, tolerations and ``preferAvoidPods``. Nothing else reads them."""

from minik8s.api.validation.rules import Rule
from minik8s.api.validation.scheduling_rules import validate_taints, validate_tolerations
from minik8s.apimachinery.errors import FieldError, invalid_value, required
from minik8s.apimachinery.schema import DecodeError, Schema, decode, definition, parse_json

TOLERATIONS = "scheduler.alpha.kubernetes.io/tolerations"
_TAINTS = "scheduler.alpha.kubernetes.io/taints"
_AVOID_PODS = "scheduler.alpha.kubernetes.io/preferAvoidPods"


def validate_pod_tolerations(annotations: dict[str, str], path: str) -> list[FieldError]:
    return _validate_list(annotations, TOLERATIONS, "Toleration", validate_tolerations, path)


def validate_node_annotations(annotations: dict[str, str], path: str) -> list[FieldError]:
    return _validate_list(annotations, _TAINTS, "Taint", validate_taints, path) + _validate_avoided(annotations, path)


def _validate_list(annotations: dict[str, str], key: str, kind: str, rule: Rule, path: str) -> list[FieldError]:
    if not annotations.get(key):
        return []
    schema = Schema("list", f"[]core.{kind}")
    schema.element = definition(f"io.k8s.api.core.v1.{kind}")
    try:
        items, _ = decode(schema, parse_json(annotations[key].encode())[0] or [])
    except DecodeError as error:
        return [invalid_value(path, key, str(error))]
    return rule(items, f"{path}.{key}")


def _validate_avoided(annotations: dict[str, str], path: str) -> list[FieldError]:
    if not annotations.get(_AVOID_PODS):
        return []
    try:
        document, _ = parse_json(annotations[_AVOID_PODS].encode())
    except DecodeError as error:
        return [invalid_value(f"{path}.AvoidPods", _AVOID_PODS, str(error))]
    match document:
        case {"preferAvoidPods": list(entries)}:
            pass
        case dict() | None if (document or {}).get("preferAvoidPods") is None:
            return []
        case _:
            return [invalid_value(f"{path}.AvoidPods", _AVOID_PODS, "must be an object with the list preferAvoidPods")]
    errors = []
    for i, entry in enumerate(entries):
        signature = f"{path}.{_AVOID_PODS}[{i}].PodSignature"
        match entry:
            case {"podSignature": {"podController": {"controller": True}}}:
                pass
            case {"podSignature": {"podController": dict()}}:
                errors.append(
                    invalid_value(f"{signature}.PodController.Controller", False, "must point to a controller")
                )
            case _:
                errors.append(required(signature))
    return errors
