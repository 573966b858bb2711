"""One run of the operator: starts and restarts it, and tells when it and the cluster have come to rest."""

import asyncio
import contextlib
import re
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from minik8s.api.pod import is_terminal
from minik8s.apimachinery import meta
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.diagnosis import records
from minik8s.kubeclient import ApiError, Client, discovery
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.calls import Call
from minik8s.operatorcheck.checkpoint import Checkpoint, Ref, Version
from minik8s.operatorcheck.injector import Injector, WatchKey
from minik8s.operatorcheck.points import Numbering, Occurrence
from minik8s.operatorcheck.process import Operator, Rounds
from minik8s.operatorcheck.proxy import Proxy
from minik8s.operatorcheck.recorder import Recorder

#: The label of the operator's own Pod, which is not part of the state.
OPERATOR_LABEL = "minik8s.io/operator-under-test"
#: Seconds of quiet after which a state that is as expected is accepted.
BRIEF_QUIET = 0.3
_TICK = 0.05
_CALM_ROUNDS = 3
_CALM_SAMPLES = 200
#: Quiet time passes in rounds in which every process is seen asleep, so that load only delays a run. A round counts for
#: at most the first of these seconds, and ends after the second in any case.
_ROUND_WORTH = 0.15
_LONGEST_ROUND = 1.5
#: After these seconds of quiet the operator only waits for a timer, which load does not delay. So rounds then count in
#: full, and are sampled less often.
_LONG_QUIET = 5.0
_SLOW_TICK = 0.25
#: An object that changes more often than this in a step is in a loop, and its changes are no sign of progress.
_MAX_CHANGES = 25
#: Seconds for the operator's first request, for a Pod to start or stop, and beyond the quiet time for a step.
_START_TIMEOUT = 120.0
_POD_TIMEOUT = 15.0
_STEP_TIMEOUT = 120.0
_OUTPUT_SHOWN = 2000
_IN_CLUSTER = re.compile(r"(?i)in-?cluster|KUBERNETES_SERVICE_HOST|serviceaccount/(token|ca\.crt)")
_NO_NETWORK = re.compile(
    r"(?i)network is unreachable|no such host|dial tcp: lookup|name or service not known|failure in name resolution"
)
_GO_RUNTIME = ("runtime error: ", "interface conversion: ")


class OperatorFailed(CheckError):
    """The operator keeps exiting or never connects."""


class Observer:
    """What all runs on one cluster share: the recorder, the proxy and the served kinds."""

    def __init__(self, home: Home, client: Client, folder: Path) -> None:
        self.client = client
        self.recorder = Recorder(home)
        self.proxy = Proxy(home, folder)
        self.resources: list[discovery.ApiResource] = []
        self.home = home
        self._kinds: dict[tuple[str, str], str] = {}

    async def start(self) -> None:
        await self.recorder.start()
        await self.discover()

    async def discover(self) -> None:
        self.resources = await discovery.served(self.client)
        self._kinds |= {(resource.group, resource.plural): resource.kind for resource in self.resources}

    def kind(self, call: Call) -> str:
        """Return the kind that a request is for, or its plural if no such resource is served."""
        if (call.group, call.plural) not in self._kinds:
            ref = Ref("apiextensions.k8s.io", "CustomResourceDefinition", "", f"{call.plural}.{call.group}")
            if definition := self.recorder.objects.get(ref):
                return str(definition.obj["spec"]["names"]["kind"])
        return self._kinds.get((call.group, call.plural), call.plural)

    def component_pids(self) -> list[int]:
        records = (pidfile.load(self.home.run / f"{name}.pid") for name in self.home.processes_recorded())
        return [record.pid for record in records if record]

    async def calm(self) -> None:
        """Wait until the cluster's components have nothing to do, but only for some seconds."""
        rounds = Rounds(self.component_pids().copy)
        completed = 0
        for _ in range(_CALM_SAMPLES):
            await asyncio.sleep(0.03)
            completed += rounds.sample()
            if completed == _CALM_ROUNDS:
                break
        await self.recorder.catch_up()

    async def close(self) -> None:
        await self.proxy.close()
        await self.recorder.close()


class Run:
    """A run with at most one fault. ``start`` begins step 0, and ``stop`` must follow.

    ``longest_pause`` is the longest quiet in this step after which work went on. ``idle_requests`` are the requests in
    the last ``idle_seconds`` of the latest full wait. ``watches`` are those that the operator has open once it has
    started. It may exit ``max_exits`` times and is then restarted, as in a Pod.
    """

    def __init__(self, observer: Observer, operator: Operator, numbering: Numbering, max_exits: int = 0) -> None:
        self.observer = observer
        self._recorder = observer.recorder
        self._operator = operator
        self._max_exits = max_exits
        self.watches: frozenset[WatchKey] = frozenset()
        self.injector = Injector(self._recorder, observer.kind, numbering, self._note_progress)
        self.exits: list[str] = []
        self.output = ""
        self.exceptions: list[str] = []
        self.longest_pause = 0.0
        self.idle_requests: list[Occurrence] = []
        self.idle_seconds = 0.0
        #: The quiet seconds since the last request or change, and all seconds since the last change.
        self._quiet = 0.0
        self._unchanged = 0.0
        self._started_at = 0.0
        self._lifecycle = asyncio.Lock()
        self._supervisor: asyncio.Task[None] | None = None
        components = observer.component_pids()
        self._rounds = Rounds(lambda: [*operator.pids(), *components])
        self._round_seconds = 0.0
        self._before = self._objects()
        # What a namespace that is already being deleted loses is no work of the operator.
        self._dying = {
            ref.name for ref, ns in self._before.items() if ref.kind == "Namespace" and meta.is_deleting(ns.obj)
        }
        self._changed: dict[Ref, Version] = {}
        self._deleted: Counter[Ref] = Counter()
        self._changes: Counter[Ref] = Counter()
        self._unsettled_pods: dict[Ref, float] = {}

    # -- the operator's life --

    async def start(self) -> None:
        self._recorder.listeners.append(self._on_change)
        await self._launch()
        self._supervisor = asyncio.create_task(self._supervise())

    async def stop(self) -> None:
        self._recorder.listeners.remove(self._on_change)
        if self._supervisor:
            self._supervisor.cancel()
            await asyncio.gather(self._supervisor, return_exceptions=True)
        await self._kill()

    async def restart(self) -> None:
        async with self._lifecycle:
            await self._kill()
            await self._launch()

    async def _launch(self) -> None:
        self.injector.restarted()
        self.injector.awaited = set(self.watches)
        self._started_at = time.monotonic()
        listener = self._operator.listener()
        port = listener.getsockname()[1]
        await self.observer.proxy.open(listener, self.injector.handle)
        await self._operator.start(port)
        self._note_change()

    async def _kill(self) -> str:
        """Kill the operator, and delete its Leases so that its successor need not wait for them to expire."""
        self.injector.is_connected = False
        self.observer.proxy.disconnect()
        ending = await self._operator.stop()
        await self.output_tail()
        for namespace, name in sorted(self.injector.trace.leases):
            with contextlib.suppress(ApiError):
                await self.observer.client.resource("coordination.k8s.io/v1", "leases").delete(name, namespace)
        return ending

    async def _supervise(self) -> None:
        """Restart the operator after an injected crash or an exit. Raises OperatorFailed when giving up."""
        while True:
            await asyncio.sleep(_TICK)
            async with self._lifecycle:
                if self.injector.has_crashed:
                    await self._kill()
                    await self._launch()
                elif self._operator.has_exited():
                    self.exits.append(await self._kill())
                    if len(self.exits) > self._max_exits:
                        often = f" ({len(self.exits)} times in all)" if self._max_exits else ""
                        raise self._failure(f"the operator {self.exits[-1]}{often}")
                    await self._launch()
                elif not self.injector.is_connected and time.monotonic() > self._started_at + _START_TIMEOUT:
                    await self._kill()
                    raise self._failure(
                        f"the operator sent no request within {_START_TIMEOUT:g} s. It must find the API server "
                        "through $KUBECONFIG, or in a Pod through $KUBERNETES_SERVICE_HOST and $KUBERNETES_SERVICE_PORT"
                    )

    def _failure(self, reason: str) -> OperatorFailed:
        output = self.output[-_OUTPUT_SHOWN:].rstrip()
        hint = "\nIf a command insists on a Pod's settings, pass --in-cluster." if _IN_CLUSTER.search(output) else ""
        return OperatorFailed(f"{reason}\nIts output ends with:\n{output}{hint}")

    def check_running(self) -> None:
        """Raise OperatorFailed if the operator has been given up."""
        if self._supervisor and self._supervisor.done():
            self._supervisor.result()

    async def output_tail(self) -> str:
        output = await self._operator.take_output()
        self.output += output
        self.exceptions += [record.exception for record in records.parse(output.splitlines()) if record.exception]
        return self.output[-_OUTPUT_SHOWN:].rstrip()

    async def lacked_network(self, since: int) -> bool:
        """Return whether the output from this offset on tells of a host that the operator could not reach."""
        await self.output_tail()
        return bool(_NO_NETWORK.search(self.output, since))

    @property
    def panics(self) -> set[str]:
        """The Go runtime errors in the output so far, whether or not the operator recovered from them."""
        return {exception for exception in self.exceptions if exception.startswith(_GO_RUNTIME)}

    # -- steps --

    def begin_step(self) -> None:
        self.injector.begin_step()
        self._before = self._objects()
        self._deleted = Counter()
        self._changes = Counter()
        self._quiet = 0.0
        self.longest_pause = 0.0

    def continue_after(self, step: int, checkpoint: Checkpoint) -> None:
        """Take over what another run did up to the end of this step."""
        for _ in range(step):
            self.begin_step()
        self._changed = checkpoint.changed | self._changed
        self.injector.trace.written |= checkpoint.written

    def checkpoint(self) -> Checkpoint:
        written = frozenset(self.injector.trace.written)
        return Checkpoint(self._objects(), self._before, dict(self._changed), Counter(self._deleted), written)

    def _objects(self) -> dict[Ref, Version]:
        return {ref: version for ref, version in self._recorder.objects.items() if not _is_operator(ref, version)}

    def _on_change(self, ref: Ref, old: Version | None, new: Version | None) -> None:
        last = new or old
        assert last is not None
        if _is_operator(ref, last) or (ref.name if ref.kind == "Namespace" else ref.namespace) in self._dying:
            return
        self._changed[ref] = last
        self._deleted[ref] += new is None
        self._unsettled_pods.pop(ref, None)
        if new and ref[:2] == ("", "Pod") and _is_starting_or_stopping(new):
            self._unsettled_pods[ref] = time.monotonic() + _POD_TIMEOUT
        if self._changes[ref] < _MAX_CHANGES and not (old and new and old.fields == new.fields):
            self._changes[ref] += 1
            self._note_change()

    def _note_change(self) -> None:
        self._unchanged = 0.0
        self._note_progress()

    def _note_progress(self) -> None:
        self.longest_pause = max(self.longest_pause, self._quiet)
        self._round_seconds = 0.0
        self._quiet = 0.0

    # -- waiting --

    async def rest(self, seconds: float, is_done: Callable[[Checkpoint], bool] | None = None) -> Checkpoint:
        """Wait until nothing has happened for ``seconds``, and return the state. Raises OperatorFailed.

        Return after a brief quiet already if the operator has its watches open and ``is_done`` accepts the state.
        A retry that changes nothing, as kopf makes one each minute, does not start a long wait again.
        """
        await self._recorder.catch_up()
        self._quiet = 0.0
        self._unchanged = 0.0
        had_injected = self.injector.has_injected
        last = time.monotonic()
        deadline = last + seconds + _STEP_TIMEOUT
        checked_revision = -1
        idle_since = last
        self.idle_requests = []

        while True:
            self.injector.requests.clear()
            await asyncio.sleep(_TICK if self._quiet < _LONG_QUIET else _SLOW_TICK)
            self.check_running()
            if self.injector.has_injected and not had_injected:
                had_injected = True
                self._unchanged = 0.0
            now = time.monotonic()
            self._advance(now - last)
            last = now
            if self._quiet < seconds / 2:
                idle_since = now
                self.idle_requests = []
            else:
                self.idle_requests += self.injector.requests
            self.idle_seconds = now - idle_since

            may_be_done = self._quiet >= min(BRIEF_QUIET, seconds) and not self.injector.awaited
            if is_done and may_be_done and checked_revision != self._recorder.revision:
                checked_revision = self._recorder.revision
                if is_done(checkpoint := self.checkpoint()):
                    return checkpoint
            pods_are_settled = all(now > until for until in self._unsettled_pods.values())
            if (self._has_rested(seconds) and pods_are_settled) or now > deadline:
                await self._recorder.catch_up()
                if self._has_rested(seconds) or now > deadline:
                    return self.checkpoint()

    async def await_change(self, seconds: float) -> bool:
        """Return whether an object changes within ``seconds``. If none does, the wait is no pause in the work."""
        changes = self._changes.total()
        pause = self.longest_pause
        await self.rest(seconds, lambda _: self._changes.total() > changes)
        if self._changes.total() == changes:
            self.longest_pause = pause
        return self._changes.total() > changes

    def _has_rested(self, seconds: float) -> bool:
        return self._unchanged >= seconds and self._quiet >= min(seconds, _LONG_QUIET)

    def _advance(self, elapsed: float) -> None:
        """Count the elapsed time as quiet, unless something is at work or may be kept from it by the machine's load."""
        if self.injector.has_crashed or not self.injector.is_connected:
            self._quiet = 0.0
            self._unchanged = 0.0
            return
        self._unchanged += elapsed
        self._round_seconds += elapsed
        is_looping = bool(self.injector.requests)
        is_complete = not self.injector.in_flight and (is_looping or self._rounds.sample())
        if is_complete or self._round_seconds > _LONGEST_ROUND:
            self._quiet += min(self._round_seconds, _ROUND_WORTH if self._quiet < _LONG_QUIET else _LONGEST_ROUND)
            self._round_seconds = 0.0


def _is_operator(ref: Ref, version: Version) -> bool:
    return ref.kind == "Pod" and OPERATOR_LABEL in meta.labels(version.obj)


def _is_starting_or_stopping(pod: Version) -> bool:
    """Return whether a Pod's kubelet is about to change it."""
    has_ended = is_terminal(pod.obj)
    if has_ended or not (pod.obj.get("spec") or {}).get("nodeName"):
        return False
    return meta.is_deleting(pod.obj) or not meta.condition_is_true(pod.obj, "ContainersReady")
