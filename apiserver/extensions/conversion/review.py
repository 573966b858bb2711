"""Builds ``ConversionReview`` requests and validates the responses, with upstream's checks and messages."""

from typing import Any

from minik8s.apimachinery.errors import aggregate, quote
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.objectmeta import validate_annotations, validate_labels

GROUP = "apiextensions.k8s.io"
_SUPPORTED_VERSIONS = ("v1", "v1beta1")
_SAME = (("name", "name"), ("namespace", "namespace"), ("uid", "UID"))


class ConversionFailed(Exception):
    """Raised when a conversion webhook fails or returns invalid objects."""


def build_review(versions: list[str], uid: str, wanted: str, objects: list[Object]) -> Object:
    """Build a ConversionReview request in the first of the webhook's ``versions`` that we support."""
    version = next((v for v in versions if v in _SUPPORTED_VERSIONS), None)
    if version is None:
        raise ConversionFailed("no supported conversion review versions")
    request = {"uid": uid, "desiredAPIVersion": wanted, "objects": objects}
    return {"kind": "ConversionReview", "apiVersion": f"{GROUP}/{version}", "request": request}


def parse_response(answer: Any, asked: Object) -> list[Object]:
    """Return the converted objects of a response in order, with their original metadata except for labels and
    annotations.
    """
    request = asked["request"]
    objects = _objects(answer, asked["apiVersion"], request["uid"])
    if len(objects) != len(request["objects"]):
        raise ConversionFailed(f"returned {len(objects)} objects, expected {len(request['objects'])}")
    pairs = zip(request["objects"], objects, strict=True)
    return [_checked(before, after, request["desiredAPIVersion"], i) for i, (before, after) in enumerate(pairs)]


def _objects(answer: Any, api_version: str, uid: str) -> list[Any]:
    answer = answer if isinstance(answer, dict) else {}
    response = answer.get("response")
    given = (answer.get("apiVersion"), answer.get("kind"))
    if api_version == f"{GROUP}/v1" and given != (api_version, "ConversionReview"):
        raise ConversionFailed(
            f"expected webhook response of {api_version}, Kind=ConversionReview, got {given[0]}, Kind={given[1]}"
        )
    if not isinstance(response, dict):
        raise ConversionFailed("no response provided")
    if api_version == f"{GROUP}/v1" and response.get("uid") != uid:
        raise ConversionFailed(f"expected response.uid={quote(uid)}, got {quote(str(response.get('uid') or ''))}")
    result = response.get("result")
    status = result.get("status", "") if isinstance(result, dict) else ""
    if status != "Success":
        message = result.get("message") if isinstance(result, dict) else ""
        raise ConversionFailed(str(message or f"response.result.status was '{status}', not 'Success'"))
    objects = response.get("convertedObjects")
    return objects if isinstance(objects, list) else []


def _checked(before: Object, after: Any, wanted: str, index: int) -> Object:
    where = f"returned invalid converted object at index {index}: "
    if not isinstance(after, dict) or after.get("apiVersion") != wanted:
        given = after.get("apiVersion") if isinstance(after, dict) else None
        raise ConversionFailed(f"{where}invalid groupVersion (expected {wanted}, received {given})")
    if after.get("kind") != before["kind"]:
        raise ConversionFailed(f"{where}invalid kind (expected {before['kind']}, received {after.get('kind')})")
    metadata = after.get("metadata")
    old = before["metadata"]
    if not isinstance(metadata, dict):
        raise ConversionFailed(f"{where}missing metadata in converted object")
    for field, called in _SAME:
        if metadata.get(field, "") != old.get(field, ""):
            raise ConversionFailed(
                f"{where}must have the same {called}: {old.get(field, '')} != {metadata.get(field, '')}"
            )
    kept = {k: v for k, v in old.items() if k not in ("labels", "annotations")}
    for field, validator in (("labels", validate_labels), ("annotations", validate_annotations)):
        texts = metadata.get(field)
        if not texts:
            continue
        if not isinstance(texts, dict) or not all(isinstance(text, str) for text in texts.values()):
            raise ConversionFailed(f"{where}invalid metadata.{field} in converted object")
        if texts != old.get(field) and (found := validator(texts, f"metadata.{field}")):
            raise ConversionFailed(where + aggregate(map(str, found)))
        kept[field] = texts
    return {**after, "metadata": kept}
