"""``mk8s events``: lists and watches events. Upstream: ``kubectl/pkg/cmd/events``."""

import sys
from datetime import UTC, datetime

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.describers.writer import event_age, parse_time
from minik8s.cli.flaggroups import AllNamespacesFlags, ChunkFlags, NoHeadersFlags, PrintFlags
from minik8s.cli.printers import printing
from minik8s.cli.resource.builder import list_all, parse_names
from minik8s.cli.resource.watching import until_request_timeout
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.cli.util.terminal import columns


class EventsOptions(AllNamespacesFlags, ChunkFlags, PrintFlags, NoHeadersFlags):
    for_: str = flags.string("show only the events about this TYPE/NAME")
    types: list[str] = flags.string_slice("show only these event types: Normal, Warning")
    watch: bool = flags.boolean("after listing, print each new event", short="w")


@declare(
    "events",
    EventsOptions,
    usage="[--for TYPE/NAME] [--watch] [--types=Normal,Warning]",
    examples="mk8s events --for pod/web-0 --watch",
)
async def events(session: Session, options: EventsOptions) -> int:
    """Print events, oldest first, and then watch for more if asked to."""
    printing.check_format(options)
    namespace = None if options.all_namespaces else session.namespace
    fields = await _field_selector(session, options.for_)
    if any(kind.lower() not in ("normal", "warning") for kind in options.types):
        raise CliError("valid --types are Normal or Warning")
    types = [kind.capitalize() for kind in options.types]

    def is_selected(event: Object) -> bool:
        return not types or event.get("type") in types

    resource = await session.mapper.resolve("events")
    listed = await list_all(session, options, resource, namespace, field_selector=fields)
    _print_listed(session, options, sorted(filter(is_selected, listed["items"]), key=_last_seen))

    async def follow(session: Session) -> None:
        version = listed["metadata"]["resourceVersion"]
        client = resource.at(session.client)
        async for change in client.watch(namespace, resource_version=version, field_selector=fields, bookmarks=False):
            if change.type != "DELETED" and is_selected(change.object):
                _print_watched(change.object, options)

    if options.watch:
        await until_request_timeout(session, follow)
    return 0


async def _field_selector(session: Session, reference: str) -> str:
    """Return the selector for the events of the object that ``--for`` names; an empty one without that flag."""
    if not reference:
        return ""
    if "/" not in reference:
        raise CliError("--for must be in resource/name form")
    _, [item] = await parse_names(session, [reference])
    return f"involvedObject.kind={item.resource.kind},involvedObject.name={item.name}"


def _print_listed(session: Session, options: EventsOptions, selected: list[Object]) -> None:
    if printing.output_format(options) and options.watch:
        for event in selected:
            _print_watched(event, options)
    elif printing.output_format(options):
        _print_objects(selected, options, as_list=True)
    elif selected or options.watch:
        header = ["LAST SEEN", "TYPE", "REASON", "OBJECT", "MESSAGE"]
        header = ["NAMESPACE", *header] if options.all_namespaces else header
        columns([_row(e, options) for e in selected], header=None if options.no_headers else header)
    else:
        scope = "" if options.all_namespaces else f" in {session.namespace} namespace"
        print(f"No events found{scope}.", file=sys.stderr)


def _print_watched(event: Object, options: EventsOptions) -> None:
    output = printing.output_format(options)
    if output == "yaml":
        print("---")
    if output:
        _print_objects([event], options, as_list=False)
    else:
        columns([_row(event, options)])


def _print_objects(selected: list[Object], options: EventsOptions, *, as_list: bool) -> None:
    objects = [{"apiVersion": "v1", "kind": "Event", **event} for event in selected]
    names = [f"event/{event['metadata']['name']}" for event in selected]
    printing.print_with_flags(options, objects, names, as_list=as_list)


def _last_seen(event: Object) -> datetime:
    series = event.get("series") or {}
    timestamp = series.get("lastObservedTime") or event.get("lastTimestamp") or event.get("eventTime")
    return parse_time(timestamp) or datetime.min.replace(tzinfo=UTC)


def _row(event: Object, options: EventsOptions) -> list[str]:
    involved = event["involvedObject"]
    row = [
        event_age(event),
        event.get("type", ""),
        event.get("reason", ""),
        f"{involved['kind']}/{involved.get('name', '')}",
    ]
    row.append(event.get("message", "").strip())
    return [event["metadata"]["namespace"], *row] if options.all_namespaces else row
