"""``mk8s cordon``, ``uncordon`` and ``drain``. Upstream: ``kubectl/pkg/cmd/drain``."""

import sys
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from minik8s.api.pod import is_terminal
from minik8s.apimachinery.meta import Object, controller_of, parse_time
from minik8s.apimachinery.selectors import parse_labels
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import ChunkFlags, DryRunFlags, GracePeriodFlags, SelectorFlags
from minik8s.cli.resource import builder, watching, writer
from minik8s.cli.resource.deletion import wait_for_deletion
from minik8s.cli.util.errors import CliError, Failures, UsageError
from minik8s.cli.util.session import Session, concurrent, with_timeout
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH, ApiError
from minik8s.util import wait

_DAEMON_SET_ERROR = "cannot delete DaemonSet-managed Pods (use --ignore-daemonsets to ignore)"
_LOCAL_STORAGE_ERROR = "cannot delete Pods with local storage (use --delete-emptydir-data to override)"
_UNMANAGED_ERROR = "cannot delete Pods that declare no controller (use --force to override)"

#: Takes a line of progress, and perhaps ``file=sys.stderr``, as ``print`` does.
type _Print = Callable[..., None]


class CordonFlags(SelectorFlags, DryRunFlags):
    """The flags that ``cordon``, ``uncordon`` and ``drain`` share."""


@declare("cordon", CordonFlags, usage="NODE", examples="mk8s cordon node-1")
async def cordon(session: Session, options: CordonFlags) -> int:
    return await _cordon_all(session, options, True)


@declare("uncordon", CordonFlags, usage="NODE", examples="mk8s uncordon node-1")
async def uncordon(session: Session, options: CordonFlags) -> int:
    return await _cordon_all(session, options, False)


async def _cordon_all(session: Session, options: CordonFlags, unschedulable: bool) -> int:
    failures = Failures()
    for node in await _nodes(session, options):
        try:
            await _cordon(session, options, node, unschedulable, print)
        except ApiError as error:
            failures.add(CliError(f'unable to {options.command} node "{node.name}": {error.message}'))
    return failures.report()


async def _nodes(session: Session, options: SelectorFlags) -> list[builder.Info]:
    writer.check(options)
    if options.selector and options.words:
        raise UsageError("cannot specify both a node name and a --selector option")
    if not ("selector" in options.given or options.words):
        raise UsageError(f"USAGE: {options.command} NODE [flags]")
    if not (options.selector or options.words):
        raise CliError(builder.NO_RESOURCES_ERROR)
    words = [name if "/" in name else f"nodes/{name}" for name in options.words]
    nodes = await builder.select(session, options, words or ["nodes"])
    for node in nodes:
        if (node.resource.group, node.resource.kind) != ("", "Node"):
            raise CliError(f'expected resource of type node, got "{node.resource.plural}"')
    return nodes


async def _cordon(session: Session, options: DryRunFlags, node: builder.Info, unschedulable: bool, say: _Print) -> None:
    outcome = "cordoned" if unschedulable else "uncordoned"
    if bool(node.obj["spec"].get("unschedulable")) == unschedulable:
        outcome = f"already {outcome}"
    else:
        patch = {"spec": {"unschedulable": True if unschedulable else None}}
        await writer.send(session, options, "PATCH", node, patch, content_type=STRATEGIC_MERGE_PATCH)
    say(f"{node.label} {outcome}{writer.SUFFIXES[writer.dry_run(options)]}")


class DrainOptions(CordonFlags, ChunkFlags, GracePeriodFlags):
    delete_emptydir_data: bool = flags.boolean("also evict pods with emptyDir volumes, whose data is lost")
    disable_eviction: bool = flags.boolean("delete pods instead of evicting them, which bypasses disruption budgets")
    force: bool = flags.boolean("also evict pods without a controller, which are not recreated")
    ignore_daemonsets: bool = flags.boolean("skip DaemonSet pods instead of failing")
    pod_selector: str = flags.string("evict only the pods that match this label selector")
    skip_wait_for_delete_timeout: int = flags.integer(
        "skip pods whose deletion is overdue by this many seconds (0: skip none)"
    )
    timeout: float = flags.duration("how long to wait, such as 60s (0: no limit)")


@declare(
    "drain",
    DrainOptions,
    usage="NODE",
    examples="""
    mk8s drain node-1 --ignore-daemonsets
    mk8s drain node-1 --force --delete-emptydir-data --grace-period=10
    """,
)
async def drain(session: Session, options: DrainOptions, say: _Print = print) -> int:
    """Cordon the selected nodes, evict their pods, and wait until those are gone. ``say`` reports the progress."""
    try:
        parse_labels(options.pod_selector)
    except ValueError:
        raise CliError("--pod-selector=<pod_selector> must be a valid label selector") from None
    nodes = await _nodes(session, options)
    for node in nodes:  # all of them first, so that no pod moves to a node that is drained next
        await _cordon(session, options, node, True, say)
    errors_by_node = {}
    for node in nodes:
        if errors := await _drain_node(session, options, node.name, say):
            errors_by_node[node.name] = errors
        else:
            say(f"{node.label} drained{writer.SUFFIXES[writer.dry_run(options)]}")
    if errors_by_node:
        raise _pending_error(errors_by_node)
    return 0


async def _drain_node(session: Session, options: DrainOptions, node: str, say: _Print) -> list[str]:
    """Evict a node's pods, and return the reasons why that failed."""
    pods, errors = await _pods_to_evict(session, options, node, say)
    if errors:
        return errors
    try:
        await with_timeout(session, options.timeout, _evict_all, options, pods, say)
    except TimeoutError:
        return [f"drain did not complete within {options.timeout:g}s"]
    except ApiError as error:
        return [error.message]
    return []


def _pending_error(errors_by_node: dict[str, list[str]]) -> CliError:
    summaries = []
    for node, errors in errors_by_node.items():
        summary = errors[0] if len(errors) == 1 else f"[{', '.join(errors)}]"
        summaries.append(f'unable to drain node "{node}" due to error: {summary}, continuing command...')
    lines = ["\nerror: ".join(summaries), "There are pending nodes to be drained:"]
    lines += [f" {node}" for node in errors_by_node]
    lines += [error for errors in errors_by_node.values() for error in errors]
    return CliError("\n".join(lines))


def _overdue(options: DrainOptions, meta: Object) -> bool:
    """Return whether the pod's deletion timestamp is older than ``--skip-wait-for-delete-timeout``."""
    if not (options.skip_wait_for_delete_timeout and meta.get("deletionTimestamp")):
        return False
    return time.time() - parse_time(meta["deletionTimestamp"]) > options.skip_wait_for_delete_timeout


class _Verdict(NamedTuple):
    """What a drain does with one pod. An ``error`` stops the whole drain."""

    evict: bool
    warnings: Sequence[str] = ()
    error: str = ""


def _filter_pod(options: DrainOptions, pod: Object) -> _Verdict:
    """Apply kubectl's drain filters to a pod."""
    meta = pod["metadata"]
    is_mirror = (meta.get("annotations") or {}).get("kubernetes.io/config.mirror")
    if is_mirror or _overdue(options, meta):
        return _Verdict(evict=False)
    if is_terminal(pod):
        return _Verdict(evict=True)

    owner = controller_of(pod)
    if owner and owner["kind"] == "DaemonSet":
        if not options.ignore_daemonsets:
            return _Verdict(evict=False, error=_DAEMON_SET_ERROR)
        return _Verdict(evict=False, warnings=["ignoring DaemonSet-managed Pods"])
    warnings = []
    if any("emptyDir" in volume for volume in pod["spec"].get("volumes") or []):
        if not options.delete_emptydir_data:
            return _Verdict(evict=False, error=_LOCAL_STORAGE_ERROR)
        warnings.append("deleting Pods with local storage")
    if owner is None:
        if not options.force:
            return _Verdict(evict=False, error=_UNMANAGED_ERROR)
        warnings.append("deleting Pods that declare no controller")
    return _Verdict(evict=True, warnings=warnings)


async def _pods_to_evict(
    session: Session, options: DrainOptions, node: str, say: _Print
) -> tuple[list[Object], list[str]]:
    """Return the node's pods to evict, and errors that list those which cannot be evicted without another flag."""
    kind = await session.mapper.resolve("pods")
    fields = f"spec.nodeName={node}"
    selector = options.pod_selector
    listed = await builder.list_all(session, options, kind, None, field_selector=fields, label_selector=selector)

    pods: list[Object] = []
    names_by_error: dict[str, list[str]] = {}
    names_by_warning: dict[str, list[str]] = {}
    for pod in listed["items"]:
        name = f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
        verdict = _filter_pod(options, pod)
        if verdict.evict:
            pods.append(pod)
        if verdict.error:
            names_by_error.setdefault(verdict.error, []).append(name)
        for warning in verdict.warnings:
            names_by_warning.setdefault(warning, []).append(name)

    if errors := _messages(names_by_error):
        return [], errors
    if warnings := _messages(names_by_warning):
        say(f"Warning: {'; '.join(warnings)}", file=sys.stderr)
    return pods, []


def _messages(names_by_reason: dict[str, list[str]]) -> list[str]:
    return [f"{reason}: {', '.join(names)}" for reason, names in names_by_reason.items()]


@concurrent
async def _evict_all(session: Session, options: DrainOptions, pods: list[Object], say: _Print) -> None:
    import asyncio  # noqa: PLC0415

    evictions = [asyncio.create_task(_evict(session, options, pod, say)) for pod in pods]
    try:
        await asyncio.gather(*evictions)
    finally:
        for eviction in evictions:  # after one has failed, the others must not go on unseen
            eviction.cancel()


async def _evict(session: Session, options: DrainOptions, pod: Object, say: _Print) -> None:
    """Evict or delete a pod, retrying while a disruption budget forbids it, and wait until it is gone."""
    meta = pod["metadata"]
    item = builder.Info(await session.mapper.resolve("pods"), meta["name"], meta["namespace"])
    dry_run = writer.dry_run(options)
    if dry_run == "client" or not options.disable_eviction:
        say(f"evicting pod {item.namespace}/{item.name}{writer.SUFFIXES[dry_run]}")

    async for _ in wait.AsyncAttempts(None, 5, session.client.sleep):
        try:
            if options.disable_eviction:
                await writer.delete(session, options, item)
            else:
                await writer.evict(session, options, item)
            break
        except ApiError as error:
            if error.not_found:
                return
            if error.code != 429:
                raise
            # A disruption budget blocks the eviction. kubectl retries after the same delay.
            say(f"error when evicting pods/{meta['name']!r} (will retry after 5s): {error.message}", file=sys.stderr)
    if dry_run == "none" and await _wait_for_pod(session, options, item, meta["uid"]):
        say(f"{item.label} {'deleted' if options.disable_eviction else 'evicted'}")


async def _wait_for_pod(session: Session, options: DrainOptions, item: builder.Info, uid: str) -> bool:
    """Wait until the pod is gone and return True, or until its deletion is overdue and return False."""
    while True:
        try:
            await with_timeout(session, 1 if options.skip_wait_for_delete_timeout else 0, wait_for_deletion, item, uid)
            return True
        except TimeoutError:
            with watching.ignoring_outage():
                if await builder.fetched(session, [item], Failures()) and _overdue(options, item.obj["metadata"]):
                    return False
