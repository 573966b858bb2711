"""``mk8s describe``: prints the details and events of objects. Upstream: ``kubectl/pkg/cmd/describe``.

Kinds with their own describer are in :mod:`cli.describers`. Any other kind is printed field by field.
"""

import sys
from typing import Any

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.describers import describer_of
from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.flaggroups import AllNamespacesFlags, ChunkFlags, FilenameFlags, SelectorFlags
from minik8s.cli.resource import builder, objectevents
from minik8s.cli.resource.related import list_related
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session

#: kubectl shows no events for these kinds.
_WITHOUT_EVENTS = ("Event", "Secret", "Namespace", "Role", "ClusterRole", "NetworkPolicy")


class DescribeOptions(FilenameFlags, SelectorFlags, AllNamespacesFlags, ChunkFlags):
    show_events: bool = flags.boolean("include the events of each object", default=True)


@declare(
    "describe",
    DescribeOptions,
    usage="(-f FILENAME | TYPE [NAME_PREFIX | -l label] | TYPE/NAME)",
    examples="""
    mk8s describe pod web-0
    mk8s describe deploy -l app=web
    mk8s describe nodes
    """,
)
async def describe(session: Session, options: DescribeOptions) -> int:
    """Describe the selected objects. If no object has the given name, describe those whose names start with it."""
    if not (options.words or options.filename or options.kustomize):
        raise CliError(
            'You must specify the type of resource to describe. Use "mk8s api-resources" for a complete list of '
            "supported resources."
        )

    failures = Failures()
    items = await builder.select(session, options, options.words, failures=failures, bare_type=True)
    if not items and len(options.words) == 2:
        matching = await _match_prefix(session, *options.words)
        for item in matching:
            print(await describe_object(session, item, show_events=options.show_events))
        if matching:
            return 0
    if not items and not failures.any and len(options.words) == 1:
        scope = "" if options.all_namespaces else f" in {session.namespace} namespace."
        print(f"No resources found{scope}", file=sys.stderr)

    for number, item in enumerate(items):
        if number:
            print("\n")
        print(await describe_object(session, item, show_events=options.show_events), end="")
    return failures.report()


async def _match_prefix(session: Session, kind: str, prefix: str) -> list[builder.Info]:
    """Return the objects whose names start with ``prefix``. This is the fallback when no name matches exactly."""
    [resource, *_], _ = await builder.parse_names(session, [kind])
    listed = await resource.at(session.client).list(resource.in_namespace(session.namespace))
    matching = [obj for obj in listed["items"] if obj["metadata"]["name"].startswith(prefix)]
    return [builder.Info(resource, obj["metadata"]["name"], obj["metadata"].get("namespace"), obj) for obj in matching]


async def describe_object(session: Session, item: builder.Info, *, show_events: bool = True) -> str:
    obj = {"apiVersion": item.resource.api_version, "kind": item.resource.kind, **item.obj}
    out = PrefixWriter()
    await describer_of(item.resource.group, item.resource.kind)(session, obj, out)
    if show_events and item.resource.kind not in _WITHOUT_EVENTS:
        out.events(await events_about(session, obj))
    return out.text()


async def events_about(session: Session, obj: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the events whose involvedObject is this object, oldest first."""
    namespace = obj["metadata"].get("namespace")
    listed = await list_related(session, "v1", "events", namespace, field_selector=objectevents.selector(obj))
    return objectevents.oldest_first(listed)
