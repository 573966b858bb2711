"""Server-side apply, and the handover of fields from client-side apply. Upstream: ``kubectl/pkg/cmd/apply`` and
``client-go/util/csaupgrade``.

Without the handover, a field that was applied client-side would stay for ever after it is removed from the manifest.
"""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.flaggroups import FieldManagerFlags, SubresourceFlags, field_manager_flag
from minik8s.cli.resource import writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.last_applied import LAST_APPLIED
from minik8s.cli.util.errors import CliError, print_error
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import APPLY_PATCH, JSON_PATCH, ApiError

#: Upstream: ``maxPatchRetry``.
_HANDOVER_ATTEMPTS = 5
_CONFLICT_ADVICE = """
Please review the fields above--they currently have other managers. Here
are the ways you can resolve this warning:
* If you intend to manage all of these fields, please re-run the apply
  command with the `--force-conflicts` flag.
* If you do not intend to manage all of the fields, please edit your
  manifest to remove references to the fields that should keep their
  current managers.
* You may co-own fields by updating your manifest to match the existing
  value; in this case, you'll become the manager if the other manager(s)
  stop managing the field (remove it from their configuration).
See https://kubernetes.io/docs/reference/using-api/server-side-apply/#conflicts"""


class ServerSideFlags(FieldManagerFlags):
    """The flags that choose between the two ways to apply, in ``apply`` and ``diff``."""

    field_manager: str = field_manager_flag("kubectl-client-side-apply")
    force_conflicts: bool = flags.boolean("with --server-side: take over fields that other managers own")
    server_side: bool = flags.boolean("use server-side apply, which tracks field ownership")


async def apply_server_side(session: Session, item: Info, options: ServerSideFlags) -> tuple[Object, str]:
    """Apply one object, and return the result and ``serverside-applied``. Raises CliError for a conflict."""

    async def send(body: Any, content_type: str = APPLY_PATCH, **query: str) -> Object:
        return await writer.send(
            session,
            options,
            "PATCH",
            item,
            body,
            content_type=content_type,
            subresource=SubresourceFlags.of(options).subresource,
            query=query,
        )

    async def hand_over(live: Object) -> bool:
        """Return whether fields changed hands. After a conflict with another writer, read the object again."""
        attempts_left = _HANDOVER_ATTEMPTS
        while patch := _handover(live, options.field_manager):
            attempts_left -= 1
            try:
                await send(patch, JSON_PATCH)
                return True
            except ApiError as error:
                if not (error.conflict and attempts_left):
                    raise
            resource = item.resource.at(session.client)
            live = await resource.get(item.name, item.namespace, subresource=SubresourceFlags.of(options).subresource)
        return False

    force = "true" if options.force_conflicts else "false"
    try:
        applied = await send(item.obj, force=force)
    except ApiError as error:
        if error.conflict:
            raise CliError(error.message + _CONFLICT_ADVICE) from None
        raise
    failure = f"failed to migrate {LAST_APPLIED} for Server-Side Apply"
    try:
        if options.field_manager == "kubectl" and (annotation_only := _annotation_configuration(applied)):
            applied = await send(annotation_only, fieldManager="kubectl-last-applied")
        failure = "server rejected managed fields migration to Server-Side Apply"
        if await hand_over(applied):
            applied = await send(item.obj, force=force)
    except ApiError as error:
        print_error(
            f"Warning: {failure}. This is non-fatal and will be retried next time you apply. Error: {error.message}"
        )
    return applied, "serverside-applied"


def _annotation_owners(obj: Object, operation: str) -> set[str]:
    """Return the managers that own the last-applied annotation through this operation (``Apply`` or ``Update``)."""
    owners = set()
    for entry in obj["metadata"].get("managedFields") or []:
        annotations = entry.get("fieldsV1", {}).get("f:metadata", {}).get("f:annotations", {})
        if entry["operation"] == operation and f"f:{LAST_APPLIED}" in annotations:
            owners.add(entry["manager"])
    return owners


def _annotation_configuration(obj: Object) -> Object | None:
    """Return a configuration with the last-applied annotation alone, unless an applier owns that already."""
    meta = obj["metadata"]
    text = (meta.get("annotations") or {}).get(LAST_APPLIED)
    if text is None or _annotation_owners(obj, "Apply"):
        return None
    identity = {key: meta[key] for key in ("name", "namespace") if key in meta}
    return {
        "apiVersion": obj["apiVersion"],
        "kind": obj["kind"],
        "metadata": {**identity, "annotations": {LAST_APPLIED: text}},
    }


def _handover(obj: Object, manager: str) -> list[Object]:
    """Return the JSON patch that gives the client-side appliers' fields to ``manager``; empty if there are none."""
    client_side_managers = _annotation_owners(obj, "Update")
    client_side: list[Object] = []
    remaining: list[Object] = []
    for entry in obj["metadata"].get("managedFields") or []:
        if _is_entry_of(entry, client_side_managers, "Update"):
            client_side.append(dict(entry))
        else:
            remaining.append(dict(entry))
    if not client_side:
        return []

    applier = next((entry for entry in remaining if _is_entry_of(entry, {manager}, "Apply")), None)
    if applier is None:
        applier = client_side.pop(0) | {"manager": manager, "operation": "Apply"}
        remaining.append(applier)
    for entry in client_side:
        if entry["apiVersion"] == applier["apiVersion"]:
            applier["fieldsV1"] = _union(applier["fieldsV1"], entry["fieldsV1"])
    return [
        {"op": "replace", "path": "/metadata/managedFields", "value": remaining},
        {"op": "replace", "path": "/metadata/resourceVersion", "value": obj["metadata"]["resourceVersion"]},
    ]


def _is_entry_of(entry: Object, managers: set[str], operation: str) -> bool:
    return entry["manager"] in managers and entry["operation"] == operation and not entry.get("subresource")


def _union(first: Object, second: Object) -> Object:
    """Unite two FieldsV1 sets. An empty node is a member itself, which a node with children marks by ``.``."""
    if not first and not second:
        return {}
    first = first or {".": {}}
    second = second or {".": {}}
    return first | second | {key: _union(first[key], second[key]) for key in first.keys() & second.keys()}
