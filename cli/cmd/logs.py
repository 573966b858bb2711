"""``mk8s logs``: prints the container logs of a pod, a workload or a selector's pods, or the log of a local cluster's
component. Upstream: ``kubectl/pkg/cmd/logs``.
"""

import sys

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import PodRunningTimeoutFlags, SelectorFlags
from minik8s.cli.localcluster import componentlogs
from minik8s.cli.resource import pods
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cli.util.session import Session, concurrent
from minik8s.kubeclient.rest import ApiError

_EXPECTED = (
    "expected 'logs [-f] [-p] (POD | TYPE/NAME) [-c CONTAINER]'.\n"
    "POD or TYPE/NAME is a required argument for the logs command"
)


def _check(options: LogsOptions) -> None:
    if options.tail < -1:
        raise CliError("--tail must be greater than or equal to -1")
    if options.limit_bytes < 0:
        raise CliError("--limit-bytes must be greater than 0")
    if options.since < 0:
        raise CliError("--since must be greater than 0")
    if options.all_containers and (container := options.container or "".join(options.words[1:2])):
        raise CliError(f"--all-containers=true should not be specified with container name {container}")
    if options.since and options.since_time:
        raise CliError("at most one of `sinceTime` or `sinceSeconds` may be specified")


class LogsOptions(SelectorFlags, PodRunningTimeoutFlags):
    all_containers: bool = flags.boolean("show the logs of every container in the pod")
    all_pods: bool = flags.boolean("show the logs of every pod of the workload")
    container: str = flags.string("container to use (default: the pod's default container)", short="c")
    follow: bool = flags.boolean("keep streaming new output", short="f")
    ignore_errors: bool = flags.boolean("with -f: continue if one of several streams fails")
    insecure_skip_tls_verify_backend: bool = flags.boolean("do not verify the kubelet's certificate")
    limit_bytes: int = flags.integer("stop after this many bytes (0: no limit)")
    max_log_requests: int = flags.integer("with -f: maximum number of concurrent streams", default=5)
    pod_running_timeout: float = flags.duration("how long to wait for a matching pod to exist", default="20s")
    prefix: bool = flags.boolean("start each line with the pod and container name")
    previous: bool = flags.boolean("show the log from before the container's last restart", short="p")
    since: float = flags.duration("show only lines newer than this duration, such as 5m")
    since_time: str = flags.string("show only lines after this RFC 3339 time")
    tail: int = flags.integer("show only this many last lines (-1: all, or 10 with a selector)", default=-1)
    timestamps: bool = flags.boolean("start each line with its timestamp")


@declare(
    "logs",
    LogsOptions,
    usage="[-f] [-p] (POD | TYPE/NAME | COMPONENT) [-c CONTAINER]",
    examples="""
    mk8s logs web-0
    mk8s logs -f deployment/web
    mk8s logs -l app=web --prefix --tail=20
    mk8s logs web-0 -c init --previous
    mk8s logs -f --tail=20 scheduler             # component/scheduler, if a pod has that name too
    """,
)
async def logs(session: Session, options: LogsOptions) -> int:
    """Print the log of a local component, or those of the selected containers."""
    _check(options)
    if await componentlogs.print_log(session, options, tail=options.tail, follow=options.follow):
        return 0

    selected = await _pods(session, options)
    if options.selector and "tail" not in options.given:
        options.tail = 10
    sources = [(pod, name) for pod in selected for name in _containers(pod, options)]
    if options.follow and len(sources) > options.max_log_requests:
        raise CliError(
            f"you are attempting to follow {len(sources)} log streams, but maximum allowed concurrency is "
            f"{options.max_log_requests}, use --max-log-requests to increase the limit"
        )
    if options.follow and len(sources) > 1:
        await _follow(session, options, sources)
        return 0
    for pod, name in sources:
        await _print(session, options, pod, name)
    return 0


async def _pods(session: Session, options: LogsOptions) -> list[Object]:
    """Return the pods whose logs to print. Of a workload's pods that is the most active one, unless ``--all-pods``."""
    if options.selector:
        if options.words:
            raise UsageError("only a selector (-l) or a POD name is allowed")
        listed = await session.client.resource("v1", "pods").list(session.namespace, label_selector=options.selector)
        if not listed["items"]:
            print(f"No resources found in {session.namespace} namespace.", file=sys.stderr)
        return listed["items"]
    if not options.words or len(options.words) > 2 or (len(options.words) == 2 and options.container):
        raise UsageError(_EXPECTED)
    options.container = options.container or (options.words[1] if len(options.words) == 2 else "")
    [word, *_] = options.words
    try:
        candidates = await pods.pods_of(session, word, refusal="cannot get the logs from")
    except ApiError as error:
        if not error.not_found:
            raise
        raise CliError(f'error from server (NotFound): {error.message} in namespace "{session.namespace}"') from None
    if options.all_pods:
        return candidates
    if not candidates:
        return [await pods.pod_of(session, word, refusal="cannot get the logs from")]
    selected = min(candidates, key=pods.order)
    if len(candidates) > 1:
        print(f"Found {len(candidates)} pods, using pod/{selected['metadata']['name']}", file=sys.stderr)
    return [selected]


def _containers(pod: Object, options: LogsOptions) -> list[str]:
    suffixes = pods.containers_of(pod)
    if options.all_containers:
        return sorted(suffixes, key=lambda name: suffixes[name] != " (init)")
    if not options.container:
        return [pods.default_container(pod)]
    pods.check_container(pod, options.container)
    return [options.container]


@concurrent
async def _follow(session: Session, options: LogsOptions, sources: list[tuple[Object, str]]) -> None:
    import asyncio  # noqa: PLC0415

    await asyncio.gather(*(_print(session, options, pod, name) for pod, name in sources))


async def _print(session: Session, options: LogsOptions, pod: Object, container: str) -> None:
    """Stream one container's log to standard output."""
    meta = pod["metadata"]
    path = session.client.resource("v1", "pods").path(meta["namespace"], meta["name"], "log")
    params = {
        "container": container,
        "follow": "true" if options.follow else "",
        "previous": "true" if options.previous else "",
        "timestamps": "true" if options.timestamps else "",
        "tailLines": options.tail if options.tail >= 0 else "",
        "sinceSeconds": max(1, round(options.since)) if options.since else "",
        "sinceTime": options.since_time,
        "insecureSkipTLSVerifyBackend": "true" if options.insecure_skip_tls_verify_backend else "",
        "limitBytes": options.limit_bytes or "",
    }

    prefix = f"[pod/{meta['name']}/{container}] ".encode() if options.prefix or options.all_pods else b""
    out = sys.stdout.buffer
    tail = b""
    try:
        async for chunk in session.client.stream(path, params=params):
            if prefix:
                *lines, tail = (tail + chunk).split(b"\n")
                chunk = b"".join(prefix + line + b"\n" for line in lines)
            out.write(chunk)
            out.flush()
    except ApiError as error:
        if not options.ignore_errors:
            raise
        print(f"error: {error}", file=sys.stderr)
    if tail:
        out.write(prefix + tail)
        out.flush()
