"""``mk8s taint``: adds and removes node taints. Upstream: ``kubectl/pkg/cmd/taint``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.cli.resource import builder, writer
from minik8s.cli.util.errors import CliError, Failures, UsageError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import MERGE_PATCH, ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import TaintOptions


_NO_KEY = (
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character "
    "(e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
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
        if effect not in _EFFECTS and (effect or not word.endswith("-")):
            why = f"taint effect: {effect}, unsupported taint effect" if effect else f"taint spec: {word}, {_NO_KEY}"
            raise UsageError(f"invalid {why}")
        if word.endswith("-"):
            removed.append({"key": key, "effect": effect})
        else:
            added.append({"key": key, **({"value": value} if equals and value else {}), "effect": effect})
    return added, removed


async def taint(session: Session, options: TaintOptions) -> int:
    targets = [word for word in options.words if not ("=" in word or ":" in word or word.endswith("-"))]
    if not targets:
        raise CliError("one or more resources must be specified as <resource> <name>")
    added, removed = _taints(options.words[len(targets) :])
    if not (added or removed):
        raise CliError("at least one taint update is required")
    resource = await session.mapper.resolve(targets[0].partition("/")[0])
    if resource.kind != "Node":
        raise CliError(f"invalid resource type {targets[0]}, only node types are supported")
    failures = Failures()
    for item in await builder.select(session, options, targets, failures=failures):
        old = item.found["spec"].get("taints") or []
        taken = {(t["key"], t["effect"]) for t in added}
        if not options.overwrite and any((t["key"], t["effect"]) in taken for t in old):
            raise CliError(f"node {item.name} already has a taint(s) with same effect(s) and --overwrite is false")
        kept = [t for t in old if (t["key"], t["effect"]) not in taken]
        for gone in removed:
            rest = [t for t in kept if t["key"] != gone["key"] or gone["effect"] not in ("", t["effect"])]
            if len(rest) == len(kept):
                raise CliError(f'taint "{gone["key"]}{":" if gone["effect"] else ""}{gone["effect"]}" not found')
            kept = rest
        wanted = added + kept
        done = (
            "modified"
            if (removed and added) or any((t["key"], t["effect"]) in taken for t in old)
            else "untainted"
            if removed
            else "tainted"
        )
        try:
            change = {"spec": {"taints": wanted or None}}
            changed = await writer.send(session, options, "PATCH", item, change, content_type=MERGE_PATCH)
        except ApiError as error:
            failures.add(error)
            continue
        writer.report(options, item.label, done, changed)
    return failures.report()
