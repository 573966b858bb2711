"""``mk8s diff``: shows what an apply would change. Upstream: ``kubectl/pkg/cmd/diff``."""

import os
import shlex
import sys
import tempfile
from pathlib import Path

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.cmd import pruning
from minik8s.cli.cmd.apply import merge
from minik8s.cli.cmd.pruning import PruneFlags
from minik8s.cli.cmd.serverside import ServerSideFlags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import DryRunFlags, FilenameFlags
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.last_applied import without_last_applied
from minik8s.cli.util.environment import environment_with_context
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, format_error
from minik8s.kubeclient.rest import APPLY_PATCH, ApiError
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util.host import programs


class DiffOptions(PruneFlags, ServerSideFlags, FilenameFlags, DryRunFlags):
    concurrency: int = flags.integer("accepted for compatibility; objects are compared one at a time", default=1)
    prune: bool = flags.boolean("include the objects that apply --prune would delete")
    show_managed_fields: bool = flags.boolean("include metadata.managedFields in the comparison")
    show_secrets: bool = flags.boolean("show the values of Secrets instead of asterisks")
    dry_run: str = "server"  # no flag: a diff never stores anything


@declare(
    "diff",
    DiffOptions,
    usage="-f FILENAME",
    examples="mk8s diff -f web.yaml",
    flag_error_code=2,  # 1 means differences
)
async def diff(session: Session, options: DiffOptions) -> int:
    """Compare live objects with the result of applying the files. Return 1 if they differ and 2 on error, like diff."""
    if options.server_side and "field-manager" not in options.given:
        options.field_manager = "kubectl"
    try:
        if options.words:
            raise CliError(f"Unexpected args: [{' '.join(options.words)}]")
        if options.force_conflicts and not options.server_side:
            raise CliError("--force-conflicts only works with --server-side")
        items = await builder.from_files(session, options)
        pruned = await pruning.prunable(session, options, [item.obj for item in items]) if options.prune else []
        with (
            tempfile.TemporaryDirectory(prefix="LIVE-") as live,
            tempfile.TemporaryDirectory(prefix="MERGED-") as merged,
        ):
            for item in items + pruned:
                before, after = (item.obj, {}) if item in pruned else await _live_and_merged(session, options, item)
                if item.resource.kind == "Secret" and not options.show_secrets:
                    before, after = _masked_secrets(before, after)
                Path(live, _file_name(item)).write_text(_as_yaml(before, options))
                Path(merged, _file_name(item)).write_text(_as_yaml(after, options))
            program = shlex.split(os.environ.get("KUBECTL_EXTERNAL_DIFF") or "diff -u -N")
            sys.stdout.flush()
            with environment_with_context(options) as variables:
                return programs.run_attached([*program, live, merged], env=variables).code
    except OSError as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    except (ApiError, CliError, TransportError) as error:
        print(format_error(error, session.options), file=sys.stderr)
        return 2


def _file_name(item: Info) -> str:
    group = f"{item.resource.group}." if item.resource.group else ""
    return f"{group}{item.resource.version}.{item.resource.kind}.{item.namespace or ''}.{item.name}"


def _as_yaml(obj: Object, options: DiffOptions) -> str:
    if not obj:
        return ""
    return printing.dump_yaml(obj if options.show_managed_fields else printing.without_managed_fields(obj), fold=True)


async def _live_and_merged(session: Session, options: DiffOptions, item: Info) -> tuple[Object, Object]:
    """Return the live object (empty if it does not exist) and the result of a dry-run apply."""
    client = item.resource.at(session.client)
    if not item.name:
        raise CliError("resource name may not be empty")
    try:
        live = await client.get(item.name, item.namespace)
    except ApiError as error:
        if not error.not_found:
            raise
        live = {}
    if options.server_side:
        query = {"force": "true" if options.force_conflicts else "false"}
        return live, await writer.send(session, options, "PATCH", item, item.obj, content_type=APPLY_PATCH, query=query)
    if not live:
        return {}, await writer.send(session, options, "POST", item, item.obj)
    # As in kubectl, the last-applied-configuration annotation does not count as a difference.
    patch, content_type = merge(item, without_last_applied(item.obj), live)
    if not patch:
        return live, live
    patch.get("metadata", {}).pop("resourceVersion", None)  # that of an exported manifest may be out of date
    return live, await writer.send(session, options, "PATCH", item, patch, content_type=content_type)


def _masked_secrets(before: Object, after: Object) -> tuple[Object, Object]:
    """Replace the values in two versions of a Secret with asterisks, marking those that differ."""
    old = before.get("data") or {}
    new = after.get("data") or {}
    changed = {key for key in old.keys() & new.keys() if old[key] != new[key]}

    def masked(secret: Object, mark: str) -> Object:
        if not secret.get("data"):
            return secret
        return {**secret, "data": {key: f"*** ({mark})" if key in changed else "***" for key in secret["data"]}}

    return masked(before, "before"), masked(after, "after")
