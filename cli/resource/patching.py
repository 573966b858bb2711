"""Computes and applies patches on the client, by the schema of a built-in kind or else as JSON merge patches."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import PatchError, create, json_merge, json_patch, strategic
from minik8s.apimachinery.schema.definitions import schema_of_kind
from minik8s.cli.util.errors import CliError
from minik8s.kubeclient.rest import JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH

#: The value of ``--type`` -> the patch's media type.
TYPES = {"json": JSON_PATCH, "merge": MERGE_PATCH, "strategic": STRATEGIC_MERGE_PATCH}


def _group_version_kind(obj: Object) -> tuple[str, str, str]:
    group, _, version = obj["apiVersion"].rpartition("/")
    return group, version, obj["kind"]


def two_way(original: Object, modified: Object) -> tuple[Any, str]:
    """Return the patch that turns ``original`` into ``modified``, and its media type."""
    try:
        return create.two_way(original, modified, schema_of_kind(*_group_version_kind(original)))
    except PatchError as error:
        raise CliError(str(error)) from None


def apply(obj: Object, patch: Any, content_type: str) -> Object:
    """Return the patched object. Raises CliError if the patch does not fit."""
    group, version, kind = _group_version_kind(obj)
    try:
        if content_type == JSON_PATCH:
            patched = json_patch.apply(obj, patch, missing_is_null=True)
        elif content_type == MERGE_PATCH:
            patched = json_merge.apply(obj, patch)
        elif (schema := schema_of_kind(group, version, kind)) is not None:
            patched = strategic.apply(obj, patch, schema)
        else:
            gvk = f"{group}/{version}, Kind={kind}"
            raise CliError(f"strategic merge patch is not supported for {gvk} locally, try --type merge")
    except PatchError as error:
        raise CliError(str(error)) from None
    if not isinstance(patched, dict) or not isinstance(patched.get("metadata"), dict):
        raise CliError("the patch leaves no object with metadata")
    return patched
