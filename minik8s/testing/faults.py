"""``cluster.faults``: makes the API server disturb the program under test, by script or from a seed."""

import os
import pprint
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, Protocol

from minik8s.api.faultlog import InjectedFault
from minik8s.kubeclient import ApiError
from minik8s.testing.backend import Backend
from minik8s.testing.objects import NotInTime
from minik8s.testing.timeouts import REQUEST, scaled
from minik8s.util import wait

#: The User-Agents of what a test sets up and checks with: the ``cluster`` fixture, kubectl and ``mk8s``.
_TEST_TOOLS = ("mk8s", "kubectl")


class _Cluster(Protocol):
    """The part of :class:`testing.cluster.Cluster` that an exploration uses."""

    namespace: str

    @property
    def environment(self) -> dict[str, str]: ...


class CrashPoint(NamedTuple):
    """One run in which the operator was to be killed after write ``number`` of the undisturbed runs.

    ``write`` names that write by verb, kind, name and occurrence, and is empty if this run did not make it. ``problem``
    is empty if the end state was right.
    """

    number: int
    write: str
    problem: str


class FaultRule:
    """A scripted fault that is in effect. Leaving its ``with`` block removes it."""

    def __init__(self, call: Callable[..., list[Any]], rule: dict[str, Any]) -> None:
        self._call = call
        self._rule = rule
        try:
            self._ids = [str(reply["id"]) for reply in call("POST", "/rules", rule)]
        except ApiError as error:
            raise (ValueError(error.message) if error.code == 400 else error) from None
        self._fired = 0

    @property
    def fired(self) -> int:
        """How often the fault has been injected."""
        rules = [status["rules"].get(id) for status, id in zip(self._call("GET"), self._ids, strict=True)]
        self._fired = max(self._fired, sum(rule["fired"] for rule in rules if rule))
        return self._fired

    def wait(self, timeout: float = 30.0) -> None:
        """Wait until the fault has been injected. Raises NotInTime after ``timeout`` seconds."""
        __tracebackhide__ = True
        timeout = scaled(timeout)
        if not wait.until(lambda: self.fired, timeout, 0.02):
            criteria = ", ".join(f"{key}={value!r}" for key, value in self._rule.items() if value)
            raise NotInTime(f"not within {timeout:g} s: nothing matched the rule {criteria}")

    def release(self) -> None:
        """Remove the rule. Events that it holds are delivered."""
        self._fired = self.fired
        self._call("DELETE", [f"/rules/{id}" for id in self._ids])

    def __enter__(self) -> FaultRule:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class Faults:
    """Injects faults that a real cluster can produce. The pytest plugin removes them after each test.

    The methods that script a fault take the same keywords, each of which narrows the match:

    - ``client``: a user name, or the start of a User-Agent. By default any program under test: every client except the
      cluster's components, kubectl, ``mk8s`` and the ``cluster`` fixture itself.
    - ``kind``: a kind or its plural. Events and Leases match only when they are named.
    - ``name``: an object's name. A create has none.
    - ``verb``: an API verb, or ``write`` for all that change objects. For watch events: ADDED, MODIFIED or DELETED.
    - ``nth`` and ``times``: inject into the nth match from now, and into this many matches in all (default: 1 and 1).
    """

    def __init__(self, cluster: _Cluster, folder: Path, backend: Backend) -> None:
        self._cluster = cluster
        self._folder = folder
        self._backend = backend
        self.clear()

    def hold(self, kind: str = "", **match: Any) -> FaultRule:
        """Hold back a watch event, and all later ones of its watch, until the rule is released."""
        return self._add("hold", kind, match)

    def delay(self, kind: str = "", *, seconds: float = 1.0, **match: Any) -> FaultRule:
        """Deliver a watch event late. Later ones stay behind it."""
        return self._add("delay", kind, {**match, "seconds": seconds})

    def close_watch(self, kind: str = "", **match: Any) -> FaultRule:
        """End a watch just before an event. A client that resumes it still gets the event."""
        return self._add("close", kind, match)

    def expire_watch(self, kind: str = "", **match: Any) -> FaultRule:
        """End a watch with ``410 Gone`` instead of an event. The client never sees the event, and must list again."""
        return self._add("expire", kind, match)

    def stale_read(self, kind: str = "", **match: Any) -> FaultRule:
        """Answer a get or list with ``resourceVersion=0`` from before the latest change."""
        return self._add("stale", kind, match)

    def conflict(self, kind: str = "", **match: Any) -> FaultRule:
        """Give an object a new resourceVersion just before a write that names the old one, which then gets 409."""
        return self._add("conflict", kind, match)

    def throttle(self, kind: str = "", **match: Any) -> FaultRule:
        """Reject a request with 429 and ``Retry-After: 1``."""
        return self._add("throttle", kind, match)

    def timeout(self, kind: str = "", **match: Any) -> FaultRule:
        """Apply a write, but answer it with 504. Only writes that succeed count as matches."""
        return self._add("timeout", kind, match)

    def random(self, seed: int | str, *, components: bool = False) -> None:
        """Inject all of these faults at random, in place of any rules. ``components`` targets the cluster's own."""
        targets = "components" if components else "programs"
        self._backend.call("configure_faults", self._folder, str(seed), _TEST_TOOLS, targets)

    def clear(self) -> None:
        """Stop injecting faults, deliver what is held, and empty the log."""
        self._backend.call("configure_faults", self._folder, None, _TEST_TOOLS, "programs")

    @property
    def log(self) -> list[InjectedFault]:
        """The faults injected since the last ``random`` or ``clear``."""
        return [InjectedFault(*fields) for fields in self._backend.call("fault_log", self._folder)]

    def explore_crashes(
        self,
        command: Sequence[str | os.PathLike[str]],
        scenario: Callable[[], object],
        *,
        state: Callable[[], object] | None = None,
        write: str | int | None = None,
        client: str = "",
        env: Mapping[str, str] | None = None,
        settle: float = 1.0,
        timeout: float = 30.0,
    ) -> list[CrashPoint]:
        """Check that an operator reaches the same end state whichever of its writes it is killed after.

        ``command`` starts the operator, with ``env`` added to its environment. ``scenario`` creates its work and waits
        until that is done. A few undisturbed runs list the operator's writes, and show what varies by itself. Then for
        each write, or only for ``write`` (``"create Deployment web"``, or its number), the cluster is restored and the
        scenario repeated: the operator is killed after that write, before it learns the result, and started again. A
        run ends when nothing has happened for ``settle`` seconds.

        ``state`` returns what to compare. The default is the objects of all kinds, and how often each was deleted.
        Returns the crash points. Raises AssertionError with the differences if a run has not reached the undisturbed
        state after ``timeout`` seconds.
        """
        __tracebackhide__ = True
        settings = {
            "command": list(command),
            "environment": {**self._cluster.environment, **(env or {})},
            "directory": os.getcwd(),
            "namespace": self._cluster.namespace,
            "has_state": state is not None,
            "write": write,
            "client": client,
            "settle": scaled(settle),
            "timeout": scaled(timeout),
            "request_timeout": scaled(REQUEST),
        }

        def run_scenario() -> None:  # its result need not be JSON
            scenario()

        callbacks: dict[str, Callable[[], object]] = {"scenario": run_scenario, "clear": self.clear}
        if state:
            callbacks["state"] = lambda: pprint.pformat(state(), width=60)
        with self._backend.session() as session:
            points = session.call("explore_crashes", self._folder, settings, callbacks=callbacks)
        return [CrashPoint(*fields) for fields in points]

    def _add(self, fault: str, kind: str, match: dict[str, Any]) -> FaultRule:
        return FaultRule(self._call, {"fault": fault, "kind": kind, **match})

    def count_injected(self) -> int:
        """Return how many faults the API servers have injected since they started."""
        return sum(status["injected"] for status in self._call("GET"))

    def _call(self, method: str, paths: str | Sequence[str] = "", body: object = None) -> list[Any]:
        return self._backend.call("api_faults", self._folder, method, paths, body)
