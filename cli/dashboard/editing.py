"""The dashboard's YAML editor: reads an object as text, previews an edit by a server-side dry run, and applies it.

As in ``kubectl edit``, only the difference between the opened and the edited text is sent, as a patch, so an edit
does not undo what was changed elsewhere in the object meanwhile. Where it would, as in the same field or in a list
that is replaced whole, that is a conflict, which the user must accept. A Secret is edited with its values hidden.
"""

import difflib
import json
from collections.abc import Sequence
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.dashboard import conflicts, refusals, secrets
from minik8s.cli.printers.printing import dump_yaml, without_managed_fields
from minik8s.cli.resource import manifests, patching
from minik8s.cli.util.errors import CliError
from minik8s.kubeclient.rest import ApiError, Client

#: Tries of a patch whose object changes between our read and our write.
_ATTEMPTS = 5
_NOT_COMPARED = ("managedFields", "resourceVersion", "generation")


async def read(client: Client, path: str) -> str:
    """Return the object at ``path`` as YAML, without its managed fields, and without its values if it is a Secret."""
    return dump_yaml(_for_display(path, await client.json("GET", path)))


async def changed_since(client: Client, path: str, opened: str) -> list[str]:
    """Return the fields that have been changed in the cluster since the object was read as ``opened``."""
    return conflicts.changed_fields(_parse(opened), _for_display(path, await client.json("GET", path)))


async def review(client: Client, path: str, opened: str, edited: str) -> dict[str, Any]:
    """Return the ``diff`` between the live object and what the edit would store, as unified diff lines, and the
    ``conflicts``: a sentence for each change by somebody else that the edit would overwrite.

    Stores nothing. Raises CliError for bad YAML, and ApiError if the server would reject the edit.
    """
    return await apply(client, path, opened, edited, None)


async def apply(
    client: Client, path: str, opened: str, edited: str, reviewed: list[str] | None, accepted: Sequence[str] = ()
) -> dict[str, Any]:
    """Store the edit if it still makes the changes of the ``reviewed`` diff, and has only ``accepted`` conflicts.

    Return the ``diff``, the ``conflicts`` and ``applied``.
    """
    original = _parse(opened)
    modified = _parse(edited)
    patch, content_type = _patch(original, modified)
    is_secret = secrets.holds_secrets(path)
    if is_secret:
        secrets.refuse_placeholders(patch)

    async def send(live: Object, dry_run: str) -> Object:
        metadata = {**(patch.get("metadata") or {}), "resourceVersion": live["metadata"]["resourceVersion"]}
        params = {"dryRun": dry_run, "fieldManager": "mk8s-dashboard", "fieldValidation": "Strict"}
        body = {**patch, "metadata": metadata}
        result = await client.json("PATCH", path, body=body, content_type=content_type, params=params)
        return _for_display(path, result, live)

    for _ in range(_ATTEMPTS):
        live = await client.json("GET", path)
        try:
            before = _for_display(path, live)
            after = await send(live, "All")
            diff = _diff(before, after)
            conflicts = _describe_conflicts(original, before, after)
            agreed = reviewed is not None and _changes(diff) == _changes(reviewed) and {*conflicts} <= {*accepted}
            if agreed:
                await send(live, "")
            return {"diff": diff, "conflicts": conflicts, "applied": agreed}
        except ApiError as error:
            if error.conflict:
                continue
            message = refusals.explain(error, modified)
            message = secrets.conceal_message(message, live) if is_secret else message
            raise ApiError(error.code, {"message": message}) from None
    raise CliError("the object keeps changing; try again")


def _for_display(path: str, obj: Object, earlier: Object | None = None) -> Object:
    return without_managed_fields(secrets.conceal(obj, earlier) if secrets.holds_secrets(path) else obj)


def _describe_conflicts(opened: Object, live: Object, result: Object) -> list[str]:
    def show(value: Any) -> str:
        return "absent" if value is None else json.dumps(value, ensure_ascii=False)

    sentences = [
        f"{c.field} was {show(c.opened)}, is now {show(c.live)}, and would become {show(c.edited)}"
        for c in conflicts.conflicts(opened, live, result)
    ]
    if live["metadata"].get("uid") != opened["metadata"].get("uid"):
        sentences.insert(0, "The object was deleted and created again, and your edit would change the new one")
    return sentences


def _parse(text: str) -> Object:
    objects = list(manifests.parse(text.encode(), "the YAML"))
    if len(objects) != 1:
        raise CliError(f"the YAML must hold exactly one object, not {len(objects)}")
    return objects[0]


def _patch(original: Object, modified: Object) -> tuple[Object, str]:
    """Return the patch that turns ``original`` into ``modified``, and its content type."""
    if _identity(modified) != _identity(original):
        raise CliError("apiVersion, kind, name and namespace cannot be changed")
    return patching.two_way(original, modified)


def _identity(obj: Object) -> tuple[Any, ...]:
    metadata = obj.get("metadata") or {}
    return obj.get("apiVersion"), obj.get("kind"), metadata.get("name"), metadata.get("namespace")


def _diff(before: Object, after: Object) -> list[str]:
    def lines(obj: Object) -> list[str]:
        metadata = {key: value for key, value in obj["metadata"].items() if key not in _NOT_COMPARED}
        return dump_yaml({**obj, "metadata": metadata}).splitlines()

    return list(difflib.unified_diff(lines(before), lines(after), n=4, lineterm=""))[2:]  # without the file names


def _changes(diff: list[str]) -> list[str]:
    return [line for line in diff if line.startswith(("+", "-"))]
