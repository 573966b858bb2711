"""``mk8s scale``: sets replicas through the scale subresource. Upstream: ``kubectl/pkg/cmd/scale``."""

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import AllFlags, FilenameFlags, RecordFlags, ResourceVersionFlags, SelectorFlags, WriteFlags
from minik8s.cli.resource import builder, manifests, recorder, watching, writer
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session, require, with_timeout
from minik8s.kubeclient.rest import MERGE_PATCH, ApiError
from minik8s.util import wait

_ATTEMPTS = 50


class ScaleOptions(FilenameFlags, SelectorFlags, AllFlags, RecordFlags, ResourceVersionFlags, WriteFlags):
    current_replicas: int = flags.integer("scale only if this is the current number of replicas", default=-1)
    replicas: int = flags.integer("number of replicas to scale to (required)")
    timeout: float = flags.duration("how long to wait for the replicas (0: do not wait)")


@declare(
    "scale",
    ScaleOptions,
    usage="--replicas=COUNT (-f FILENAME | TYPE NAME)",
    examples="""
    mk8s scale deployment/web --replicas=3
    mk8s scale deploy web --current-replicas=2 --replicas=5
    """,
)
async def scale(session: Session, options: ScaleOptions) -> int:
    """Set the number of replicas of each selected object."""
    require(options, "replicas")
    if options.replicas < 0:
        raise CliError("The --replicas=COUNT flag is required, and COUNT must be greater than or equal to 0")
    if options.current_replicas < -1:
        raise CliError("The --current-replicas must specify an integer of -1 or greater")
    writer.check(options)

    failures = Failures()
    items = await builder.select(session, options, options.words, fetch=not manifests.given(options), failures=failures)
    if not (items or failures.any):
        raise CliError("no objects passed to scale")
    if options.resource_version and len(items) > 1:
        raise CliError("cannot use --resource-version with multiple resources")
    for item in items:
        if writer.dry_run(options) != "client":
            await _scale_one(session, options, item)
        await recorder.record(session, options, item, item.obj)
        scaled = {**item.obj, "spec": {**(item.obj.get("spec") or {}), "replicas": options.replicas}}
        writer.report(options, item.label, "scaled", scaled)
    return failures.report()


async def _scale_if_unchanged(session: Session, options: ScaleOptions, item: builder.Info) -> None:
    """Check the preconditions and update that same version of the scale. After a conflict, check them again."""
    for attempt in range(_ATTEMPTS):
        current = await item.resource.at(session.client).get(item.name, item.namespace, subresource="scale")
        replicas = current["spec"].get("replicas", 0)
        version = current["metadata"]["resourceVersion"]
        if options.current_replicas not in (-1, replicas):
            raise CliError(f"Expected replicas to be {options.current_replicas}, was {replicas}")
        if options.resource_version not in ("", version):
            raise CliError(f"Expected resource version to be {options.resource_version}, was {version}")
        current["spec"]["replicas"] = options.replicas
        try:
            await writer.send(session, options, "PUT", item, current, subresource="scale")
            return
        except ApiError as error:
            if not error.conflict or attempt == _ATTEMPTS - 1:
                raise
        await session.client.sleep(0.2)


async def _scale_one(session: Session, options: ScaleOptions, item: builder.Info) -> None:
    """Write the scale subresource, and wait for the replicas if there is a timeout."""
    if options.current_replicas >= 0 or options.resource_version:
        await _scale_if_unchanged(session, options, item)
    else:
        change = {"spec": {"replicas": options.replicas}}
        await writer.send(session, options, "PATCH", item, change, content_type=MERGE_PATCH, subresource="scale")
    if options.timeout and writer.dry_run(options) == "none":
        try:
            await with_timeout(session, options.timeout, _wait_for_replicas, item, options.replicas)
        except TimeoutError:
            raise CliError("timed out waiting for the condition") from None


async def _wait_for_replicas(session: Session, item: builder.Info, replicas: int) -> None:
    """Poll the scale subresource until its status has this many replicas."""
    client = item.resource.at(session.client)
    async for _ in wait.AsyncAttempts(None, 0.2, session.client.sleep):
        with watching.ignoring_outage():
            current = await client.get(item.name, item.namespace, subresource="scale")
            if current["status"].get("replicas", 0) == replicas:
                return
