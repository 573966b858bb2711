"""``mk8s apply``: client-side three-way merge and server-side apply. Upstream: ``kubectl/pkg/cmd/apply``."""

import contextlib
import sys
from collections.abc import Iterator
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import PatchError, create
from minik8s.apimachinery.schema.definitions import schema_of_kind
from minik8s.cli import flags
from minik8s.cli.cmd import pruning
from minik8s.cli.cmd.pruning import PruneFlags
from minik8s.cli.cmd.serverside import ServerSideFlags, apply_server_side
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    AllFlags,
    DeleteFlags,
    FilenameFlags,
    RecordFlags,
    SubresourceFlags,
    ValidateFlags,
    WriteFlags,
)
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, patching, writer
from minik8s.cli.resource.deletion import wait_until_gone
from minik8s.cli.resource.last_applied import LAST_APPLIED, go_json, with_last_applied
from minik8s.cli.resource.recorder import recorded
from minik8s.cli.util.errors import CliError, Failures, UsageError, print_error
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError
from minik8s.util.formats import jsontext, jsonvalue

#: Another client may write between our read and our patch. kubectl makes as many attempts.
_ATTEMPTS = 6


class ApplyOptions(
    PruneFlags,
    ServerSideFlags,
    FilenameFlags,
    AllFlags,
    SubresourceFlags,
    ValidateFlags,
    RecordFlags,
    WriteFlags,
    DeleteFlags,
):
    openapi_patch: bool = flags.boolean(
        "accepted for compatibility; lists always merge by their kind's schema", default=True
    )
    overwrite: bool = flags.boolean(
        "overwrite fields that others changed since the last apply (false: fail instead)", default=True
    )
    subresource: str = flags.string("with --server-side: apply to this subresource, such as status")


@declare(
    "apply",
    ApplyOptions,
    usage="(-f FILENAME | -k DIRECTORY)",
    examples="""
    mk8s apply -f web.yaml
    cat web.yaml | mk8s apply -f -
    mk8s apply -f manifests/ -R --server-side
    mk8s apply -f manifests/ --prune -l app=web
    """,
)
async def apply(session: Session, options: ApplyOptions) -> int:
    """Create or update each object of the files, and then prune if asked to."""
    _check_flags(options)
    if options.server_side and "field-manager" not in options.given:
        options.field_manager = "kubectl"
    apply_one = apply_server_side if options.server_side else apply_object

    failures = Failures()
    items = await builder.from_files(session, options, failures)
    if not items and not failures.any:
        raise CliError("no objects passed to apply")
    prunable_kinds = await pruning.kinds(session, options) if options.prune else []
    print_at_the_end = options.output not in ("", "name")

    applied: list[Object] = []
    for item in items:
        try:
            _require_name(item, options)
            item.object = recorded(options, item.obj)
            if writer.dry_run(options) == "none":
                await session.mapper.served(item.resource)
            obj, outcome = await apply_one(session, item, options)
        except (ApiError, CliError) as error:
            failures.add(error, getattr(error, "__notes__", [""])[0])
            continue
        if outcome != "created" and obj["metadata"].get("deletionTimestamp"):
            print_error(f"Warning: Detected changes to resource {item.name} which is currently being deleted.")
        applied.append(obj)
        if not print_at_the_end:
            writer.report(options, item.label, outcome, obj)

    if failures.report():
        return 1
    if print_at_the_end:
        printing.print_with_flags(options, applied, [item.label for item in items], as_list=False, list_metadata={})
    if options.prune:
        await pruning.prune(session, options, prunable_kinds, applied)
    return 0


def _check_flags(options: ApplyOptions) -> None:
    if options.words:
        raise UsageError(f"Unexpected args: [{' '.join(options.words)}]")
    writer.check(options)
    if options.force_conflicts and not options.server_side:
        raise CliError("--force-conflicts only works with --server-side")
    if options.server_side and writer.dry_run(options) == "client":
        raise CliError("--dry-run=client doesn't work with --server-side (did you mean --dry-run=server instead?)")
    if options.force and options.server_side:
        raise CliError("--force cannot be used with --server-side")
    if options.force and writer.dry_run(options) == "server":
        raise CliError("--dry-run=server cannot be used with --force")
    builder.Selection.of(options).refuse_all_with_selector()
    if options.force and options.prune:
        raise CliError("--force cannot be used with --prune")
    pruning.check(options)
    if options.prune and options.server_side:
        raise CliError("--prune is in alpha and doesn't currently work on objects created by server-side apply")
    if options.subresource and not options.server_side:
        raise CliError("--subresource can only be specified for --server-side")


def _require_name(item: builder.Info, options: ApplyOptions) -> None:
    if item.name:
        return
    if prefix := item.obj["metadata"].get("generateName"):
        raise CliError(f"from {prefix}: cannot use generate name with apply")
    step = "" if options.server_side else f"error when {_retrieving(item)}: "
    raise CliError(f"{step}resource name may not be empty")


def _retrieving(item: builder.Info) -> str:
    return f'retrieving current configuration of:\n{_identity(item)}\nfrom server for: "{item.source}"'


def _patching(item: builder.Info, patch: Object) -> str:
    source = f'"{item.source}"'
    is_secret = (item.resource.group, item.resource.kind) == ("", "Secret")
    shown = "<secret contents redacted>\n" if is_secret else go_json(patch)  # kubectl prints a Secret's too
    return f"applying patch:\n{shown}to:\n{_identity(item)}\nfor: {source}: error when patching {source}"


def _identity(item: builder.Info) -> str:
    """Name the object as kubectl's errors do, with a slash even for the core group."""
    resource = item.resource
    version = f"{resource.group}/{resource.version}"
    return (
        f'Resource: "{version}, Resource={resource.plural}", GroupVersionKind: "{version}, Kind={resource.kind}"\n'
        f'Name: "{item.name}", Namespace: "{item.namespace or ""}"'
    )


@contextlib.contextmanager
def _doing(step: str) -> Iterator[None]:
    """Note in an API error which step of the apply it ended."""
    try:
        yield
    except ApiError as error:
        error.add_note(step)
        raise


def last_applied(live: Object) -> Object:
    """Return the configuration in the object's last-applied annotation, or an empty one."""
    text = (live["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    if not text:
        return {}
    try:
        return jsontext.loads(text.encode())
    except ValueError:
        raise CliError(f"the annotation {LAST_APPLIED} of {live['metadata']['name']} is not JSON") from None


async def apply_object(session: Session, item: builder.Info, options: ApplyOptions) -> tuple[Object, str]:
    """Create or patch one object. Return the resulting object and ``created``, ``configured`` or ``unchanged``."""
    modified = with_last_applied(item.obj)
    for attempt in range(_ATTEMPTS):
        try:
            with _doing(_retrieving(item)):
                live = await item.resource.at(session.client).get(item.name, item.namespace)
        except ApiError as error:
            if not error.not_found:
                raise
            with _doing(f'creating "{item.source}"'):
                return await writer.send(session, options, "POST", item, _without_nulls(modified)), "created"
        if LAST_APPLIED not in (live["metadata"].get("annotations") or {}) and not attempt:
            _warn_of_missing_annotation(item)

        patch, content_type = merge(item, modified, live)
        if not options.overwrite:
            _check_conflicts(item, patch, live)
        if not patch:
            return live, "unchanged"
        if writer.dry_run(options) == "client":
            return patching.apply(live, patch, content_type), "configured"
        try:
            with _doing(_patching(item, patch)):
                patched = await writer.send(session, options, "PATCH", item, patch, content_type=content_type)
            return patched, "configured"
        except ApiError as error:
            if error.conflict and attempt < _ATTEMPTS - 1:
                await session.client.sleep(0.1)
            elif options.force and error.reason in ("Conflict", "Invalid"):
                return await _delete_and_create(session, item, modified, live, options), "configured"
            else:
                raise
    raise AssertionError("unreachable: the last attempt returns or raises")


def _without_nulls(value: Any) -> Any:
    """Remove null fields recursively. Null means deletion in a patch, so kubectl omits it when creating an object."""
    if isinstance(value, dict):
        return {key: _without_nulls(item) for key, item in value.items() if item is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list) else value


async def _delete_and_create(
    session: Session, item: builder.Info, modified: Object, live: Object, options: ApplyOptions
) -> Object:
    """Delete the object and create it again, for ``--force``. If the new one is rejected, restore the old one."""
    await writer.delete(session, options, item)
    await wait_until_gone(session, [(item, live["metadata"]["uid"])], options.timeout)
    try:
        return await writer.send(session, options, "POST", item, modified)
    except ApiError as error:
        try:
            await writer.send(session, options, "POST", item, live)
        except ApiError as restore_error:
            raise CliError(
                f"{item.label} was deleted, and its replacement was rejected: {error.message}\n"
                f"Restoring the original failed too: {restore_error.message}"
            ) from None
        raise


def _warn_of_missing_annotation(item: builder.Info) -> None:
    print(
        f"Warning: resource {item.resource.plural}/{item.name} is missing the {LAST_APPLIED} annotation which is "
        "required by mk8s apply. mk8s apply should only be used on resources created declaratively by either mk8s "
        "create --save-config or mk8s apply. The missing annotation will be patched automatically.",
        file=sys.stderr,
    )


def merge(item: builder.Info, modified: Object, live: Object) -> tuple[Any, str]:
    """Return the three-way patch that turns ``live`` into ``modified``, and its media type."""
    resource = item.resource
    schema = schema_of_kind(resource.group, resource.version, resource.kind)
    try:
        return create.three_way(last_applied(live), modified, live, schema)
    except PatchError as error:
        raise CliError(f'error when creating patch for {item.label} from "{item.source}": {error}') from None


def _check_conflicts(item: builder.Info, patch: Object, live: Object) -> None:
    """Raise CliError if the patch would overwrite a field that differs from what was last applied.

    As in kubectl, the last-applied annotation is such a field itself.
    """
    other_changes, _ = merge(item, live, {"metadata": {}} | last_applied(live))
    if _conflicts(patch, other_changes):
        raise CliError(f"{item.label}: the files conflict with the live object; use --overwrite to replace them")


def _conflicts(first: Any, second: Any) -> bool:
    if isinstance(first, dict) and isinstance(second, dict):
        return any(_conflicts(first[key], second[key]) for key in first.keys() & second.keys())
    return not jsonvalue.equal(first, second)
