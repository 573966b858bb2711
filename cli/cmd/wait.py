"""``mk8s wait``: waits for a condition, a JSONPath value, creation or deletion. Upstream: ``kubectl/pkg/cmd/wait``."""

import contextlib
import time
from collections.abc import AsyncIterator

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    AllFlags,
    AllNamespacesFlags,
    FieldSelectorFlags,
    FilenameFlags,
    LocalFlags,
    PrintFlags,
    SelectorFlags,
)
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, watching, writer
from minik8s.cli.resource.deletion import wait_for_deletion
from minik8s.cli.resource.waitcondition import WaitCondition
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session, with_timeout
from minik8s.kubeclient.rest import ApiError


class WaitOptions(
    FilenameFlags, SelectorFlags, FieldSelectorFlags, AllNamespacesFlags, AllFlags, PrintFlags, LocalFlags
):
    for_: list[str] = flags.string_array(
        "condition=NAME[=VALUE], jsonpath='{...}'[=VALUE], create or delete; repeat it to wait for all"
    )
    recursive: bool = flags.boolean("include the subdirectories of -f directories", default=True, short="R")
    timeout: float = flags.duration("how long to wait (0: check once)", default="30s")


@declare(
    "wait",
    WaitOptions,
    usage="(-f FILENAME | TYPE/NAME | TYPE [(-l label | --all)]) "
    "--for=create|delete|condition=NAME|jsonpath='{}'[=value]",
    examples="""
    mk8s wait --for=condition=Ready pod/web-0
    mk8s wait --for=delete pod -l app=web --timeout=60s
    mk8s wait --for=jsonpath='{.status.phase}'=Running pod/web-0
    """,
)
async def wait(session: Session, options: WaitOptions) -> int:
    """Wait until each selected object satisfies every ``--for``. With ``--timeout=0``, check only once."""
    goals = [WaitCondition(text) for text in options.for_ or [""]]
    goals.sort(key=lambda goal: goal.kind != "create")
    printing.check_format(options)
    failures = Failures()
    deadline = time.monotonic() + options.timeout
    items = await _select(session, options, {goal.kind for goal in goals}, failures)
    pending = [(item, goal) for item in items for goal in goals]
    remaining = deadline - time.monotonic()
    with contextlib.suppress(TimeoutError):
        if options.timeout < 0 or remaining > 0:
            await with_timeout(session, max(remaining, 0), _wait_for_all, options, pending)
    failed = None
    for item, goal in pending:  # the time is over, or there was none
        try:
            if item is not failed:
                await _wait_for(session, options, item, goal, once=True)
        except TimeoutError:
            failed = item
            name = f"{item.resource.plural}/{item.name}"
            text = (
                f"timed out waiting for the condition on {name}" if options.timeout else f"condition not met for {name}"
            )
            failures.add(CliError("timed out waiting for the condition" if goal.kind == "create" else text))
    return failures.report()


async def _select(session: Session, options: WaitOptions, kinds: set[str], failures: Failures) -> list[builder.Info]:
    """Return the objects to wait for. For ``--for=create``, first wait until the selection matches something."""
    items = await builder.select(session, options, options.words, fetch=False, failures=failures)
    deadline = time.monotonic() + options.timeout
    while "create" in kinds and not (items or failures.any):  # a selector that matches nothing yet
        if options.timeout >= 0 and time.monotonic() >= deadline:
            raise CliError("timed out waiting for the condition")
        await session.client.sleep(0.2)
        with watching.ignoring_outage():
            items = await builder.select(session, options, options.words, fetch=False)
    if not (items or failures.any or "delete" in kinds):
        raise CliError("no matching resources found")
    if "create" in kinds:
        return items
    fetched = []
    for item in items:
        try:
            fetched += await builder.fetched(session, [item], None)
        except ApiError as error:
            if not ("delete" in kinds and error.not_found):
                failures.add(error)
    return fetched


async def _wait_for_all(
    session: Session, options: WaitOptions, pending: list[tuple[builder.Info, WaitCondition]]
) -> None:
    """Wait for each condition of each object in turn, and remove it from ``pending`` when it is met."""
    while pending:
        await _wait_for(session, options, *pending[0], once=False)
        del pending[0]


async def _wait_for(
    session: Session, options: WaitOptions, item: builder.Info, goal: WaitCondition, *, once: bool
) -> None:
    """Wait until one object satisfies the condition. With ``once``, raise TimeoutError instead of waiting."""
    client = item.resource.at(session.client)
    field = f"metadata.name={item.name}"
    if goal.kind == "delete":
        uid = item.obj["metadata"]["uid"]
        if not once:
            await wait_for_deletion(session, item, uid)
        else:
            listed = await client.list(item.namespace, field_selector=field)
            if any(obj["metadata"]["uid"] == uid for obj in listed["items"]):
                raise TimeoutError
        writer.report(options, item.label, "condition met", item.obj)
        return
    if once:
        listed = await client.list(item.namespace, field_selector=field)
        reached = next(filter(goal.reached, listed["items"]), None)
    else:
        reached = await _first(watching.states(client, item.namespace, item.name), goal)
    if reached is None:
        raise TimeoutError
    typed = {"apiVersion": item.resource.api_version, "kind": item.resource.kind, **reached}
    item.object = typed
    writer.report(options, item.label, "condition met", typed)


async def _first(states: AsyncIterator[Object | None], goal: WaitCondition) -> Object | None:
    """Return the first of an object's states that satisfies the condition."""
    async for obj in states:
        if obj is not None and goal.reached(obj):
            return obj
    return None
