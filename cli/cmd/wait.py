"""``mk8s wait``: waits for a condition, a JSONPath value, creation or deletion. Upstream: ``kubectl/pkg/cmd/wait``."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery.jsonpath import IndexOutOfBounds, JSONPath, JSONPathError, show
from minik8s.apimachinery.meta import Object
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.deletion import wait_for_deletion
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, with_timeout
from minik8s.kubeclient.rest import ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.deploy import WaitOptions


class WaitCondition:
    """A parsed ``--for`` value. ``reached(object)`` returns whether the object satisfies it."""

    def __init__(self, text: str) -> None:
        kind, _, argument = text.partition("=")
        self.kind = kind.lower()
        self._value = ""
        if self.kind == "condition":
            self._name, _, value = argument.partition("=")
            self._value = value or "True"
        elif self.kind == "jsonpath":
            # The value follows the first = that is not part of a filter's comparison.
            value_start = re.search(r"(?<![=!<>])=(?!=)", argument)
            closing = argument.rfind("}") + 1 or (value_start.start() if value_start else len(argument))
            try:
                self._path = JSONPath.relaxed(argument[:closing].lstrip("'\""))
            except JSONPathError as error:
                raise CliError(f"--for {text}: {error}") from None
            self._value = argument[closing:].lstrip("'\"").removeprefix("=").strip("'\"")
        elif self.kind not in ("delete", "create"):
            raise CliError(f'unrecognized condition: "{text}"')

    def reached(self, obj: Object) -> bool:
        if self.kind == "condition":
            conditions = (obj.get("status") or {}).get("conditions") or []
            generation = obj["metadata"].get("generation", 0)
            return any(
                c["type"].lower() == self._name.lower()
                and c["status"].lower() == self._value.lower()
                and c.get("observedGeneration", generation) >= generation
                for c in conditions
            )
        if self.kind == "jsonpath":
            try:
                values = self._path.values(obj, missing_ok=True)
            except IndexOutOfBounds:  # the list may still grow
                return False
            except JSONPathError as error:
                raise CliError(f"--for jsonpath={self._path.template}: {error}") from None
            return bool(values) and (not self._value or [show(v) for v in values] == [self._value])
        return True


async def wait(session: Session, options: WaitOptions) -> int:
    goal, timeout = WaitCondition(options.for_), options.timeout
    try:
        await with_timeout(session, max(timeout, 0), _wait_for_all, options, goal)
    except TimeoutError:
        if not timeout:
            raise CliError(f"condition not met for {await _named(session, options)}") from None
        missing = "" if goal.kind == "create" else f" on {await _named(session, options)}"
        raise CliError(f"timed out waiting for the condition{missing}") from None
    return 0


async def _named(session: Session, options: WaitOptions) -> str:
    """Return the awaited objects' names for an error message, such as ``pods/web-0``."""
    _, named = await builder.parse_names(session, options.words)
    plurals = [f"{n.resource.plural}/{n.name}" for n in named]
    return ", ".join(plurals) or " ".join(options.words) or ", ".join(options.filename)


async def _wait_for_all(session: Session, options: WaitOptions, goal: WaitCondition) -> None:
    try:
        chosen = await builder.select(session, options, options.words, fetch=goal.kind != "create")
    except ApiError as error:
        if goal.kind == "delete" and error.not_found:
            return
        raise
    if not chosen and goal.kind != "delete":
        raise CliError("no matching resources found")
    for item in chosen:
        await _wait_for(session, options, item, goal)


async def _wait_for(session: Session, options: WaitOptions, item: builder.Info, goal: WaitCondition) -> None:
    """Wait until one object satisfies the condition. With ``--timeout=0``, check once and raise TimeoutError if it does
    not.
    """
    if goal.kind == "delete":
        assert item.object is not None
        if not options.timeout:
            raise TimeoutError
        await wait_for_deletion(session, item, item.object["metadata"]["uid"])
        print(f"{item.label} deleted", flush=True)
        return
    client = item.resource.at(session.client)
    field = f"metadata.name={item.name}"
    while True:
        listed = await client.list(item.namespace, field_selector=field)
        reached = [found for found in listed["items"] if goal.reached(found)]
        if reached:
            break
        if not options.timeout:
            raise TimeoutError
        version = listed["metadata"]["resourceVersion"]
        events = client.watch(item.namespace, resource_version=version, field_selector=field, bookmarks=False)
        reached = await _first(events, goal)
        if reached:
            break
    whole = {"apiVersion": item.resource.api_version, "kind": item.resource.kind, **reached[0]}
    writer.report(options, item.label, "condition met", whole)


async def _first(events: Any, goal: WaitCondition) -> list[Object]:
    """Return a list with the first watched object that satisfies the condition, or an empty list if the watch ends
    first.
    """
    async for event in events:
        if event.type in ("ADDED", "MODIFIED") and goal.reached(event.object):
            return [event.object]
    return []
