"""``mk8s taint``: adds and removes node taints. Upstream: ``kubectl/pkg/cmd/taint``."""

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import json_merge
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    AllFlags,
    FieldManagerFlags,
    SelectorFlags,
    ValidateFlags,
    WriteFlags,
    field_manager_flag,
)
from minik8s.cli.resource import builder, writer
from minik8s.cli.util.errors import CliError, Failures, UsageError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH, ApiError

_NO_KEY = (
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an "
    "alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is "
    "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
)


_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")


def _taints(words: list[str]) -> tuple[list[Object], list[Object]]:
    """Parse ``KEY=VALUE:EFFECT``, ``KEY:EFFECT-`` and ``KEY-`` arguments into the taints to add and to remove."""
    added: list[Object] = []
    removed: list[Object] = []
    for word in words:
        text = word.removesuffix("-")
        rest, _, effect = text.partition(":")
        key, equals, value = rest.partition("=")
        if effect and effect not in _EFFECTS:
            raise UsageError(f"invalid taint effect: {effect}, unsupported taint effect")
        if not effect and not word.endswith("-"):
            raise UsageError(f"invalid taint spec: {word}, {_NO_KEY}")
        if word.endswith("-"):
            removed.append({"key": key, "effect": effect})
        else:
            added.append({"key": key, **({"value": value} if equals and value else {}), "effect": effect})
    return added, removed


class TaintOptions(SelectorFlags, AllFlags, ValidateFlags, FieldManagerFlags, WriteFlags):
    field_manager: str = field_manager_flag("kubectl-taint")
    overwrite: bool = flags.boolean("replace an existing taint that has the same key and effect")


@declare(
    "taint",
    TaintOptions,
    usage="NODE NAME KEY_1=VAL_1:TAINT_EFFECT_1 ... KEY_N=VAL_N:TAINT_EFFECT_N",
    examples="""
    mk8s taint nodes node-1 dedicated=us:NoSchedule
    mk8s taint nodes node-1 dedicated-
    """,
)
async def taint(session: Session, options: TaintOptions) -> int:
    """Add and remove taints on the selected nodes."""
    writer.check(options)
    targets = [word for word in options.words if not ("=" in word or ":" in word or word.endswith("-"))]
    if not targets:
        raise CliError("one or more resources must be specified as <resource> <name>")
    if options.words[: len(targets)] != targets:
        raise CliError(f"all resources must be specified before taint changes: {targets[-1]}")
    added, removed = _taints(options.words[len(targets) :])
    if not (added or removed):
        raise CliError("at least one taint update is required")
    resource = await session.mapper.resolve(targets[0].partition("/")[0])
    if resource.kind != "Node":
        raise CliError(f"invalid resource type {targets[0]}, only node types are supported")
    for removal in removed:
        if any(new["key"] == removal["key"] and removal["effect"] in ("", new["effect"]) for new in added):
            conflict = f"{removal['key']}={removal['effect']}"
            raise CliError(f"can not both modify and remove the following taint(s) in the same command: {conflict}")
    if options.all and options.selector:
        raise CliError("setting 'all' parameter with a non empty selector is prohibited")
    if options.selector.isspace():
        raise CliError("resource(s) were provided, but no name was specified")
    if not (options.all or options.selector or len(targets) > 1 or "/" in targets[0]):
        raise CliError("at least one resource name must be specified since 'all' parameter is not set")

    failures = Failures()
    for item in await builder.select(session, options, targets, failures=failures):
        try:
            taints, outcome = _updated_taints(item, added, removed, overwrite=options.overwrite)
            change = {"spec": {"taints": taints or None}}
            changed = json_merge.apply(item.obj, change)
            if writer.dry_run(options) != "client":
                changed = await writer.send(session, options, "PATCH", item, change, content_type=STRATEGIC_MERGE_PATCH)
        except (ApiError, CliError) as error:
            failures.add(error)
            continue
        writer.report(options, item.label, outcome, changed)
    return failures.report()


def _updated_taints(
    node: builder.Info, added: list[Object], removed: list[Object], *, overwrite: bool
) -> tuple[list[Object], str]:
    """Return a node's new taints, and the word that reports the change."""
    existing = node.obj["spec"].get("taints") or []
    added_keys = {(taint["key"], taint["effect"]) for taint in added}
    remaining = [taint for taint in existing if (taint["key"], taint["effect"]) not in added_keys]
    overwritten = ",".join(taint["key"] for taint in existing if taint not in remaining)
    if overwritten and not overwrite:
        raise CliError(
            f"node {node.name} already has {overwritten} taint(s) with same effect(s) and --overwrite is false"
        )
    for removal in removed:
        remaining = _without(remaining, removal["key"], removal["effect"])

    if overwrite or (added and removed):
        return added + remaining, "modified"
    return added + remaining, "untainted" if removed else "tainted"


def _without(taints: list[Object], key: str, effect: str) -> list[Object]:
    """Remove the taints with this key and effect (any, if it is empty). Raises CliError if there is none."""
    remaining = [taint for taint in taints if taint["key"] != key or effect not in ("", taint["effect"])]
    if len(remaining) == len(taints):
        name = f"{key}:{effect}" if effect else key
        raise CliError(f'taint "{name}" not found')
    return remaining
