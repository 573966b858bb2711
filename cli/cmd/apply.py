"""``mk8s apply``: client-side three-way merge and server-side apply. Upstream: ``kubectl/pkg/cmd/apply``."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.cmd import pruning
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.deletion import wait_for_deletion
from minik8s.cli.resource.last_applied import LAST_APPLIED, with_last_applied
from minik8s.cli.util.errors import CliError, Failures, UsageError
from minik8s.cli.util.session import Session, with_timeout
from minik8s.componentbase import jsontext
from minik8s.kubeclient.rest import APPLY_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.deploy import ApplyOptions


#: Another client may write between our read and our patch. kubectl makes as many attempts.
_ATTEMPTS = 5


def main(arguments: list[str]) -> int:
    """Run ``mk8s apply`` with these arguments on behalf of another command, and return its exit code."""
    from minik8s.cli.root import run

    return run("apply", arguments)


async def apply(session: Session, options: ApplyOptions) -> int:
    if options.words:
        raise UsageError(f"Unexpected args: [{' '.join(options.words)}]")
    if options.server_side and writer.dry_run(options) == "client":
        raise CliError("--dry-run=client doesn't work with --server-side (did you mean --dry-run=server instead?)")
    if options.server_side and "field-manager" not in options.given:
        options.field_manager = "kubectl"
    if options.subresource and not options.server_side:
        raise CliError("--subresource can only be used with --server-side")
    pruning.check(options)
    items = builder.filter_by_labels(await builder.from_files(session, options), options.selector)
    if not items:
        raise CliError("no objects passed to apply")
    looked_through = await pruning.kinds(session, options) if options.prune else []
    failures = Failures()
    results: list[tuple[str, Object]] = []
    applied: list[Object] = []
    for item in items:
        if not item.name:
            raise CliError(
                f'error when retrieving current configuration of:\nResource: "{_group_version(item)}, Resource={item.resource.plural}", '
                f'GroupVersionKind: "{_group_version(item)}, Kind={item.resource.kind}"\nName: "", Namespace: "{item.namespace or ""}"\n'
                f'from server for: "{item.source}": resource name may not be empty'
            )
        doing = f'creating "{item.source}"'
        try:
            if writer.dry_run(options) == "none":
                await session.mapper.served(item.resource)
            obj, done = await (_server_side if options.server_side else apply_object)(session, item, options)
        except ApiError as error:
            failures.add(error, doing)
            continue
        applied.append(obj)
        if printing.output_format(options):
            results.append((item.label, obj))
        else:
            writer.report(options, item.label, done, obj)
    if results:
        printing.print_with_flags(options, [obj for _, obj in results], [label for label, _ in results], as_list=False)
    code = failures.report()
    if options.prune and not code:
        await pruning.prune(session, options, looked_through, applied)
    return code


def _group_version(item: builder.Info) -> str:
    """Format the object's group and version as kubectl's errors do, with a slash even for the core group."""
    return f"{item.resource.group}/{item.resource.version}"


def last_applied(live: Object) -> Object:
    text = (live["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    if not text:
        return {}
    try:
        return jsontext.loads(text.encode())
    except ValueError:
        raise CliError(f"the annotation {LAST_APPLIED} of {live['metadata']['name']} is not JSON") from None


async def apply_object(session: Session, item: builder.Info, options: ApplyOptions) -> tuple[Object, str]:
    """Create or patch one object. Return the resulting object and ``created``, ``configured`` or ``unchanged``."""
    modified = with_last_applied(item.found)
    for attempt in range(_ATTEMPTS):
        try:
            live = await item.resource.at(session.client).get(item.name, item.namespace)
        except ApiError as error:
            if not error.not_found:
                raise
            return await writer.send(session, options, "POST", item, _without_nulls(modified)), "created"
        if LAST_APPLIED not in (live["metadata"].get("annotations") or {}) and writer.dry_run(options) != "client":
            _warn_of_missing_annotation(item)
        patch, content_type = merge(item, modified, live)
        if not options.overwrite:
            _check_conflicts(item, patch, live)
        if not patch:
            return live, "unchanged"
        if writer.dry_run(options) == "client":
            return modified, "configured"
        try:
            return await writer.send(session, options, "PATCH", item, patch, content_type=content_type), "configured"
        except ApiError as error:
            if options.force and error.reason in ("Conflict", "Invalid"):
                return await _delete_and_create(session, item, modified, live, options), "configured"
            if not error.conflict or attempt == _ATTEMPTS - 1:
                raise
            await session.client.sleep(0.1)
    raise AssertionError("unreachable: the last attempt returns or raises")


def _without_nulls(value: Any) -> Any:
    """Remove null fields recursively. Null means deletion in a patch, so kubectl omits it when creating an object."""
    if isinstance(value, dict):
        return {key: _without_nulls(item) for key, item in value.items() if item is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list) else value


async def _delete_and_create(
    session: Session, item: builder.Info, modified: Object, live: Object, options: ApplyOptions
) -> Object:
    """Delete the object and create it again, for ``--force`` after the server has rejected a patch."""
    grace = options.grace_period if options.grace_period >= 0 else None
    client = item.resource.at(session.client)
    await client.delete(item.name, item.namespace, grace_period_seconds=grace)
    await with_timeout(session, options.timeout, wait_for_deletion, item, live["metadata"]["uid"])
    return await writer.send(session, options, "POST", item, modified)


def _warn_of_missing_annotation(item: builder.Info) -> None:
    print(
        f"Warning: resource {item.resource.plural}/{item.name} is missing the {LAST_APPLIED} annotation which is required by "
        "mk8s apply. mk8s apply should only be used on resources created declaratively by either mk8s create --save-config "
        "or mk8s apply. The missing annotation will be patched automatically.",
        file=sys.stderr,
    )


def merge(item: builder.Info, modified: Object, live: Object) -> tuple[Any, str]:
    """Return the three-way patch that turns ``live`` into ``modified``, and its media type."""
    from minik8s.apimachinery.patch import PatchError, json_merge, strategic_diff
    from minik8s.apimachinery.schema.definitions import schema_of_kind

    resource = item.resource
    schema = schema_of_kind(resource.group, resource.version, resource.kind)
    if schema is None:
        return json_merge.three_way(last_applied(live), modified, live), MERGE_PATCH
    try:
        return strategic_diff.three_way(last_applied(live), modified, live, schema), STRATEGIC_MERGE_PATCH
    except PatchError as error:
        raise CliError(f'error when creating patch for {item.label} from "{item.source}": {error}') from None


def _check_conflicts(item: builder.Info, patch: Object, live: Object) -> None:
    """Raise CliError if the patch would overwrite a field that another client changed since the last apply."""
    theirs, _ = merge(item, live, last_applied(live) or live)
    if _conflicts(patch, theirs):
        raise CliError(
            f"{item.label}: the files conflict with changes made since the last apply; use --overwrite to replace them"
        )


def _conflicts(one: Any, other: Any) -> bool:
    if isinstance(one, dict) and isinstance(other, dict):
        return any(_conflicts(one[key], other[key]) for key in one.keys() & other.keys() if key != "annotations")
    return bool(one != other)


async def _server_side(session: Session, item: builder.Info, options: ApplyOptions) -> tuple[Object, str]:
    path = item.resource.at(session.client).path(item.namespace, item.name, options.subresource or None)
    params = {**writer.params(options), "force": "true" if options.force_conflicts else "false"}
    applied = await session.client.json("PATCH", path, body=item.found, content_type=APPLY_PATCH, params=params)
    return applied, "serverside-applied"
