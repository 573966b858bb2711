"""``mk8s trace``: traces one apply across the cluster, and switches, lists and shows tracing.

kubectl has no counterpart.
"""

import contextlib
import logging
import os
import shutil
import signal
import sys
import time
from collections.abc import AsyncIterator
from typing import Any

from minik8s.apimachinery.meta import Object, get_condition
from minik8s.cli import flags
from minik8s.cli.cmd.apply import ApplyOptions, apply_object
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import FilenameFlags, GlobalOptions, OutputFlags
from minik8s.cli.printers import timeline
from minik8s.cli.resource import builder
from minik8s.cli.resource.crashloops import crash_loop
from minik8s.cli.resource.readiness import has_failed, is_ready
from minik8s.cli.util.errors import CliError, Failures, UsageError, print_error
from minik8s.cli.util.session import Session, pretty_json
from minik8s.cli.util.terminal import columns
from minik8s.componentbase.tracing import otlp
from minik8s.componentbase.tracing.spans import Document, Span, new_trace_id
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util import optional, wait
from minik8s.util.formats.printable import printable

_ROOT = "/debug/tracing"
#: A trace is complete once it has had no new span for this long. The proxy pauses up to a second between two syncs.
_QUIET_SECONDS = 1.5
#: How long to wait for that at most: some objects keep a controller busy for ever.
_SETTLE_SECONDS = 10.0
#: How long pods must stay ready: one without a readiness probe is ready before its program has had time to fail.
_HOLD_SECONDS = 3.0
#: How often the session is renewed. The API server ends it a minute after the last renewal.
_RENEW_SECONDS = 15.0


class ExportFlags(GlobalOptions):
    otlp_endpoint: str = flags.string("export the spans to this OTLP collector, such as http://localhost:4318")
    otlp_protocol: str = flags.string(
        "http/protobuf or grpc (default: $OTEL_EXPORTER_OTLP_PROTOCOL, else http/protobuf)"
    )


class TimelineFlags(OutputFlags, ExportFlags):
    all: bool = flags.boolean(
        "show every span with its attributes, including reads and reconciles that changed nothing"
    )
    output: str = flags.string("json prints the spans instead of the timeline", short="o")


async def _call(session: Session, method: str, path: str = "", body: Any = None) -> Object:
    """Send a request to a subpath of ``/debug/tracing``. Raises CliError if the server has no tracing or the user may
    not use it.
    """
    try:
        return await session.client.json(method, _ROOT + path, body=body)
    except ApiError as error:
        if error.code == 403:
            raise CliError(f"tracing needs a cluster administrator's rights: {error}") from None
        if error.not_found and not path.startswith("/traces/"):
            raise CliError("this API server has no tracing; for a minik8s cluster, run 'mk8s upgrade'") from None
        raise


def _check(options: GlobalOptions, *, words: int = 0) -> None:
    if len(options.words) > words:
        raise UsageError(f"unexpected argument {options.words[words]!r}")
    export = ExportFlags.of(options)
    if OutputFlags.of(options).output not in ("", "json"):
        raise UsageError("the only output format is json")
    try:
        otlp.check(export.otlp_endpoint, export.otlp_protocol)
    except ValueError as error:
        raise UsageError(str(error)) from None
    exports = export.otlp_endpoint or otlp.is_configured()
    if exports and (failure := optional.install_extra("otlp")):
        raise CliError(failure)


# --- mk8s trace -f


class _TracedApply:
    """One apply with its tracing session. It is also the recorder of the apply's root span."""

    closed = False

    def __init__(self, session: Session) -> None:
        self.trace_id = new_trace_id()
        self.failures = Failures()
        self.pending: list[builder.Info] = []
        self.failed: list[builder.Info] = []
        self._session = session
        self._spans = list[Document]()
        self._renewed = 0.0
        #: What is known about the failure of an object in ``failed``.
        self.causes: dict[builder.Info, str] = {}
        #: The objects that have been ready, as they were last seen, and the Unix time at which the latest joined them.
        self._ready: dict[builder.Info, Object] = {}
        self._progressed = time.time()

    def record(self, document: Document) -> None:
        self._spans.append(document)

    @contextlib.asynccontextmanager
    async def tracing(self) -> AsyncIterator[None]:
        """Keep tracing on with a session of our own, which leaves the cluster's switch as it is."""
        before = signal.signal(signal.SIGTERM, signal.default_int_handler)
        try:
            await self._renew()
            yield
        finally:
            signal.signal(signal.SIGTERM, before)
            with contextlib.suppress(ApiError, TransportError):  # the session then expires
                await self._session.client.request("DELETE", f"{_ROOT}/sessions/{self.trace_id}", timeout=5.0)

    async def _renew(self) -> None:
        if not self._renewed or time.monotonic() - self._renewed > _RENEW_SECONDS:
            await _call(self._session, "PUT", f"/sessions/{self.trace_id}")
            self._renewed = time.monotonic()

    async def apply(self, items: list[builder.Info], summary: str) -> None:
        """Apply the objects as ``mk8s apply`` does with its default flags, inside the trace's root span."""
        defaults = ApplyOptions()
        try:
            with Span(self, "mk8s apply", summary, apply_object, trace_id=self.trace_id):
                for item in items:
                    await self._renew()
                    await self._apply_one(item, defaults)
        finally:
            await _call(self._session, "POST", "/spans", {"spans": self._spans})

    async def _apply_one(self, item: builder.Info, options: ApplyOptions) -> None:
        try:
            await self._session.mapper.served(item.resource)
            _, outcome = await apply_object(self._session, item, options)
        except ApiError as error:
            self.failures.add(error, f'creating "{item.source}"')
        else:
            self.pending.append(item)
            print(f"{item.label} {outcome}", file=sys.stderr)

    async def wait(self, timeout: float) -> None:
        """Wait until each object has failed or has stayed ready while the trace stopped growing, or for ``timeout``
        seconds (0: no limit).
        """
        began = time.monotonic()
        announced = False
        async for _ in wait.AsyncAttempts(
            None, lambda elapsed: min(max(0.2, elapsed / 20), 1.0), self._session.client.sleep
        ):
            with contextlib.suppress(TransportError):  # an API server may be restarting
                await self._renew()
                await self._refresh(self.pending)
            if not self.pending:
                await self._settle()
                await self._refresh([item for item in self._ready if item not in self.failed])
            waited = time.monotonic() - began
            if not self.pending or 0 < timeout <= waited:
                return
            if waited > 3 and not announced:
                announced = True
                print(f"waiting for {_labels(self.pending)}; Ctrl-C shows the trace so far", file=sys.stderr)

    async def _get(self, item: builder.Info) -> Object | None:
        try:
            return await item.resource.at(self._session.client).get(item.name, item.namespace)
        except ApiError as error:
            if error.not_found:  # such as a Job with a short ttlSecondsAfterFinished
                return None
            raise

    async def _is_running(self, pod: builder.Info) -> bool:
        live = await self._get(pod) or {}
        return (live.get("status") or {}).get("phase") == "Running"

    async def _refresh(self, items: list[builder.Info]) -> None:
        """Read the objects, and set ``pending`` to those that are neither ready nor have failed.

        Crash loops are failures once nothing else is pending, since they may be waiting for that.
        """
        unready: dict[builder.Info, Object | None] = {}
        for item in items:
            try:
                live = await self._get(item)
            except ApiError as error:
                if error.code < 500:
                    raise
                unready[item] = None
                continue
            if live is None:
                self._ready.pop(item, None)
            elif has_failed(live):
                if item not in self.failed:
                    self.failed.append(item)
                self.causes[item] = _cause_of_failure(live)
            elif not is_ready(live):
                unready[item] = live
            else:
                if item not in self._ready:
                    self._progressed = time.time()
                self._ready[item] = live
        self.pending = list(unready)

        loops = {}
        for item, live in unready.items():
            if live is None or not (loop := await crash_loop(self._session.client, live, self._progressed)):
                return
            loops[item] = f"is in a crash loop: {loop}"
        self.causes |= loops
        self.failed += self.pending
        self.pending = []

    @property
    def unfinished_pods(self) -> list[builder.Info]:
        """The Pods that are ready, but are meant to exit, and so may still fail."""
        pods = {item: live for item, live in self._ready.items() if (live["apiVersion"], live["kind"]) == ("v1", "Pod")}
        return [
            item
            for item, pod in pods.items()
            if pod["spec"]["restartPolicy"] != "Always"
            and pod["status"]["phase"] == "Running"
            and item not in self.failed
        ]

    async def _settle(self) -> None:
        """Wait, within a limit, until the trace stops growing and the pods that are meant to exit have done so."""
        span_count = 0
        error_count = 0
        began = time.monotonic()
        has_pods = any(item.resource.kind == "Pod" or item.resource.group == "apps" for item in self._ready)
        until = began + (_HOLD_SECONDS if has_pods and not self.failed else _QUIET_SECONDS)
        unfinished = self.unfinished_pods
        has_long_running = len(self._ready) > len(unfinished)
        while (time.monotonic() < until or unfinished) and time.monotonic() - began < _SETTLE_SECONDS:
            await self._session.client.sleep(0.25)
            if unfinished and not await self._is_running(unfinished[0]):
                del unfinished[0]
                until = max(until, time.monotonic() + _QUIET_SECONDS)
            listed = (await _call(self._session, "GET", "/traces"))["items"]
            summary = next((entry for entry in listed if entry["traceId"] == self.trace_id), None)
            if summary is None or summary["spanCount"] == span_count:
                continue
            now = time.monotonic()
            until = max(until, now + _QUIET_SECONDS)
            if summary["errorCount"] > error_count and has_long_running:
                # The first restart is immediate, so only the second run tells a crash loop from a single crash.
                until = max(until, now + (now - began) + _QUIET_SECONDS)
            span_count = summary["spanCount"]
            error_count = summary["errorCount"]


def _cause_of_failure(obj: Object) -> str:
    """Return how a Pod or Job has failed, as the rest of a sentence that begins with its name."""
    status = obj["status"]
    if obj["kind"] == "Job":
        return f"failed: {(get_condition(obj, 'Failed') or {}).get('message', '')}"
    if status.get("reason"):
        return f"failed: {status['reason']}: {status.get('message', '')}"
    sidecars = {entry["name"] for entry in obj["spec"].get("initContainers") or () if entry.get("restartPolicy")}
    for container in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        code = (container["state"].get("terminated") or {}).get("exitCode")
        if code and container["name"] not in sidecars:
            return f"failed: container {container['name']} exited with {code}"
    return "failed"


class TraceOptions(TimelineFlags, FilenameFlags):
    timeout: float = flags.duration("how long to wait for the objects to be ready (0: no limit)", default="60s")


@declare(
    "trace",
    TraceOptions,
    usage="(-f FILENAME | -k DIRECTORY)",
    examples="""
    mk8s trace -f web.yaml
    mk8s trace -f web.yaml -o json
    mk8s trace -f web.yaml --otlp-endpoint http://localhost:4318
    """,
)
async def trace(session: Session, options: TraceOptions) -> int:
    """Apply manifests with tracing on, wait until they are ready, and print the trace."""
    _check(options)
    if not options.filename and not options.kustomize:
        raise UsageError("name the manifests to apply with -f or -k, or use a subcommand: on, off, ls, show")
    items = await builder.from_files(session, options)
    if not items:
        raise CliError("no objects passed to apply")
    if unnamed := [item for item in items if not item.name]:
        raise CliError(f'a {unnamed[0].resource.kind} in "{unnamed[0].source}" has no metadata.name')

    exporter = await _exporter(session, options)
    run = _TracedApply(session)
    interrupted = False
    async with run.tracing():
        named = [f"-f {name}" for name in options.filename] or [f"-k {options.kustomize}"]
        try:
            await run.apply(items, " ".join(named))
            await run.wait(options.timeout)
        except KeyboardInterrupt:
            interrupted = True

    trace_document = await _fetch(session, run.trace_id)
    _print(trace_document, options)
    code = run.failures.report()
    if run.failed or run.pending:
        _report_unfinished(run, "interrupted" if interrupted else f"timed out after {options.timeout:g}s")
    if running := run.unfinished_pods:
        print(f"still running, so not known to succeed: {_labels(running)}", file=sys.stderr)
    code |= _export(exporter, trace_document) | bool(run.failed or run.pending)
    return 130 if interrupted else code


def _labels(items: list[builder.Info]) -> str:
    more = f" and {len(items) - 3} more" if len(items) > 3 else ""
    return ", ".join(item.label for item in items[:3]) + more


def _report_unfinished(run: _TracedApply, reason: str) -> None:
    for item in run.failed:
        print_error(printable(f"error: {item.label} {run.causes[item]}"))
    if run.pending:
        print_error(f"error: {reason}, so the trace is incomplete; not ready: {_labels(run.pending)}")
    first = (run.failed or run.pending)[0]
    namespace = f" -n {first.namespace}" if first.namespace not in (None, "default") else ""
    print(f"for the cause, see 'mk8s why {first.label}{namespace}'", file=sys.stderr)


# --- output


async def _fetch(session: Session, trace_id: str) -> Object:
    try:
        return await _call(session, "GET", f"/traces/{trace_id}")
    except ApiError as error:
        if not error.not_found:
            raise
    raise CliError(f"the API server no longer has trace {trace_id}: it has restarted, or newer traces have evicted it")


def _print(trace_document: Object, options: TraceOptions | TimelineFlags) -> None:
    if options.output:
        print(pretty_json(trace_document, sort=False), flush=True)
        return
    width = min(shutil.get_terminal_size((100, 24)).columns, 120)
    colour = sys.stdout.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"
    print("\n".join(timeline.render(trace_document, width=width, everything=options.all, colour=colour)), flush=True)


async def _exporter(session: Session, options: TraceOptions | TimelineFlags) -> otlp.Exporter | None:
    """Return the exporter that the flag asks for. ``mk8s trace -f`` also follows the environment, unless the API server
    would export the same spans.
    """
    if not options.otlp_endpoint and (
        options.command != "trace" or not otlp.is_configured() or (await _call(session, "GET"))["exporting"]
    ):
        return None
    try:
        return otlp.exporter(options.otlp_endpoint, options.otlp_protocol)
    except (ValueError, OSError) as error:
        raise CliError(str(error)) from None


def _export(exporter: otlp.Exporter | None, trace_document: Object) -> int:
    """Export the trace if there is an exporter, and return the exit code."""
    if exporter is None:
        return 0
    logging.basicConfig(level=logging.ERROR, format="%(message)s")  # the SDK logs why an export has failed
    with contextlib.closing(exporter):
        if not exporter.export(trace_document["spans"]):
            retry = f"mk8s trace show {trace_document['traceId'][:8]} --otlp-endpoint URL"
            print_error(f"error: the OTLP collector did not accept the spans; to try again: {retry}")
            return 1
    print(f"exported {len(trace_document['spans'])} spans by OTLP", file=sys.stderr)
    return 0


# --- the subcommands


def _describe(status: Object) -> str:
    if status["enabled"]:
        state = "on"
    else:
        state = "on for a running 'mk8s trace -f'" if status["sessions"] else "off"
    if status["samplingRatePerMillion"]:
        state += f", sampling {status['samplingRatePerMillion']} requests per million"
    if status["exportError"]:
        state += f"; spans are not exported: {status['exportError']}"
    elif status["exporting"] and state != "off":
        state += f", exporting to {status['endpoint'] or 'the endpoint in the environment of the API server'}"
    return printable(f"tracing is {state}")


class TraceOnOptions(ExportFlags):
    sampling_rate_per_million: int = flags.integer("also trace this many of a million other requests")


@declare(
    "trace on", TraceOnOptions, examples="mk8s trace on && kubectl scale deployment/web --replicas 5 && mk8s trace show"
)
async def on(session: Session, options: TraceOnOptions) -> int:
    """Switch tracing on until it is switched off."""
    _check(options)
    if not 0 <= options.sampling_rate_per_million <= 1_000_000:
        raise UsageError("--sampling-rate-per-million must be between 0 and 1000000")
    settings = {
        "enabled": True,
        "samplingRatePerMillion": options.sampling_rate_per_million,
        "endpoint": options.otlp_endpoint,
        "protocol": options.otlp_protocol,
    }
    print(_describe(await _call(session, "PUT", body=settings)))
    return 0


@declare("trace off", GlobalOptions)
async def off(session: Session, options: GlobalOptions) -> int:
    """Switch tracing off."""
    _check(options)
    print(_describe(await _call(session, "PUT", body={"enabled": False})))
    return 0


class TraceListOptions(OutputFlags):
    output: str = flags.string("json prints the list as JSON", short="o")


@declare("trace ls", TraceListOptions)
async def ls(session: Session, options: TraceListOptions) -> int:
    """Print the recent traces, newest first."""
    _check(options)
    listed = await _call(session, "GET", "/traces")
    if options.output:
        print(pretty_json(listed, sort=False))
        return 0
    print(_describe(await _call(session, "GET")) + ("" if listed["items"] else "; no traces"), file=sys.stderr)
    rows = [
        [
            entry["traceId"][:8],
            time.strftime("%H:%M:%S", time.localtime(entry["startMicros"] / 1e6)),
            timeline.format_duration(entry["durationMicros"]),
            str(entry["spanCount"]),
            str(entry["errorCount"]),
            printable(f"{entry['name'].partition(' /')[0]} {entry['summary']}"),
        ]
        for entry in listed["items"]
    ]
    if rows:
        columns(rows, header=["ID", "START", "TOOK", "SPANS", "ERRORS", "REQUEST"])
    return 0


@declare("trace show", TimelineFlags, usage="[ID]")
async def show(session: Session, options: TimelineFlags) -> int:
    """Print the trace whose ID begins with the argument, or the newest one."""
    _check(options, words=1)
    prefix = "".join(options.words).lower()
    listed = (await _call(session, "GET", "/traces"))["items"]
    matching = [entry["traceId"] for entry in listed if entry["traceId"].startswith(prefix)]
    if not listed:
        raise CliError("there are no traces: run 'mk8s trace -f FILE', or 'mk8s trace on' before a change")
    if not matching or (prefix and len(matching) > 1):
        raise CliError(f"{len(matching) or 'no'} traces begin with {prefix!r}: see 'mk8s trace ls'")
    exporter = await _exporter(session, options)
    trace_document = await _fetch(session, matching[0])
    _print(trace_document, options)
    return _export(exporter, trace_document)
