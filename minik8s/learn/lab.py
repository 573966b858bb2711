"""The course's cluster as an exercise's ``check.py`` sees it: the fixture's Cluster, with the means to judge."""

import asyncio
import json
import os
import re
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, override

from minik8s.api.pod import is_active
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cli.cmd.exec import PROTOCOLS, parse_outcome
from minik8s.cli.util.errors import CliError
from minik8s.cluster import ClusterError
from minik8s.cluster.operations import faults
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import ApiError, Client, Config, TransportError, streams
from minik8s.learn import CourseError, Verdict
from minik8s.learn.exercise import Exercise
from minik8s.testing.background import BackgroundLoop
from minik8s.testing.cluster import Cluster
from minik8s.testing.objects import Objects
from minik8s.util.host import programs

#: The image of the course's application, without its tag. A misspelt tag is looked for on the node, and not online.
IMAGE = "localhost/course-web"
#: The pod from which checks and learners send requests.
CLIENT = "client"
_SETUP_PATIENCE = 120.0
#: However often what a check sees changes, it waits at most this many times its patience.
_MAX_EXTENSION = 6
_REQUEST_TIMEOUT = 10.0
_EXEC_TIMEOUT = 60.0
_POLL_INTERVAL = 0.5
_WRITE_COUNTER = re.compile(r'apiserver_request_total\{.*verb="(POST|PUT|PATCH|APPLY|DELETE)"')
#: The writes that go on when the learner does nothing.
_ROUTINE = re.compile(r'resource="(leases|events|endpoints|endpointslices|\w+reviews|status|token)"')


class Unmet(Exception):
    """A goal is not met, and the message says what was seen. Unless it ``is_final``, waiting may help."""

    def __init__(self, seen: str, *, is_final: bool = False) -> None:
        super().__init__(seen)
        self.is_final = is_final


class Lab(Cluster):
    """The running cluster in ``home``, which ``close`` leaves running.

    A check waits until it has seen nothing new for ``patience`` seconds. Meanwhile it passes what it sees to
    ``on_wait``.
    """

    def __init__(self, home: Home, variables: dict[str, str]) -> None:
        self.home = home
        self.namespace = "default"
        self.own = None
        self._variables = variables
        self.patience = _SETUP_PATIENCE
        self.on_wait: Callable[[str], None] = lambda seen: None
        self.kubeconfig = provider_of(home).kubeconfig
        config = Config.from_kubeconfig(str(self.kubeconfig))
        self.client = Client(config, user_agent="mk8s-learn", timeout=_REQUEST_TIMEOUT)
        self.url = config.server
        self.objects = Objects(self.client, variables["KUBECACHEDIR"])
        self._background = BackgroundLoop()

    @override
    def __enter__(self) -> Lab:
        return self

    @property
    @override
    def _path(self) -> Path:
        return self.home.path

    @property
    @override
    def _cluster_variables(self) -> dict[str, str]:
        return {**self._variables, "KUBECONFIG": str(self.kubeconfig)}

    # -- running an exercise --

    def set_up(self, exercise: Exercise) -> None:
        """Apply the exercise's ``setup.yaml``, and call the ``setup`` of its ``check.py``. Both are optional."""
        manifest = exercise.folder / "setup.yaml"
        try:
            if manifest.exists():
                self.mk8s("apply", "-f", str(manifest))  # as the learner does, whose apply can then remove a field
        except ClusterError as error:
            raise CourseError(f"{manifest} cannot be applied: {error}") from None
        try:
            if setup := exercise.script.get("setup"):
                setup(self)
        except Exception as error:
            raise exercise.script_error(error) from None

    def judge(self, exercise: Exercise) -> Iterator[Verdict]:
        """Judge the exercise's goals in order, up to the first that is not met."""
        for goal, check in exercise.goals():
            try:
                self.until(partial(check, self))
            except Unmet as unmet:
                yield Verdict(goal, str(unmet))
                return
            except Exception as error:
                raise exercise.script_error(error) from None
            yield Verdict(goal)

    # -- judging --

    def require(self, condition: object, seen: str) -> None:
        """Fail the goal at once unless the condition holds. For what only the learner can change."""
        if not condition:
            raise Unmet(seen, is_final=True)

    def expect(self, condition: object, seen: str) -> None:
        """Have the check run again unless the condition holds. For what the cluster may still be working on."""
        if not condition:
            raise Unmet(seen)

    def until[T](self, attempt: Callable[[], T]) -> T:
        """Repeat ``attempt`` until its expectations hold, and return its result; or else fail the goal."""
        began = time.monotonic()
        changed = began
        observations = set[str]()
        while True:
            attempted = time.monotonic()
            try:
                return attempt()
            except Unmet as unmet:
                if unmet.is_final:
                    raise
                seen = str(unmet)
            except ApiError as error:
                seen = f"The API server answered: {error.message}"
            except TransportError, TimeoutError:
                seen = "The API server does not answer."
            if seen not in observations:
                observations.add(seen)
                changed = attempted
            if time.monotonic() > min(changed + self.patience, began + self.patience * _MAX_EXTENSION):
                raise Unmet(seen, is_final=True)
            self.on_wait(seen)
            time.sleep(_POLL_INTERVAL)

    # -- looking --

    def find(self, reference: str) -> Object:
        """Return an object such as ``deployment/web``. Fails the goal if it does not exist."""
        try:
            return self.get(reference)
        except ApiError as error:
            kind, _, name = reference.partition("/")
            self.require(not error.not_found, f"There is no {kind} named {name} in the namespace {self.namespace}.")
            raise

    def ready_pods(self, reference: str, count: int = 0) -> list[Object]:
        """Return the pods of a workload, or the pod ``pod/NAME``. Expects all to be ready and up to date.

        With ``count``, requires the workload to ask for that many.
        """
        owner = self.find(reference)
        if owner["kind"] == "Pod":
            self.expect(_is_ready(owner), f"The pod {meta.name(owner)} is {_state(owner)}.")
            return [owner]
        title = f"The {owner['kind']} {meta.name(owner)}"
        wanted = owner["spec"]["replicas"]
        self.require(wanted == count if count else wanted, f"{title} asks for {wanted} pod{'s' * (wanted != 1)}.")
        owners = {meta.uid(owner)}
        owners |= {meta.uid(part) for part in self.list("replicasets") if _is_owned(part, owners)}
        pods = [pod for pod in self.list("pods") if _is_owned(pod, owners) and is_active(pod)]
        ready = [pod for pod in pods if _is_ready(pod)]
        states = sorted({_state(pod) for pod in pods if not _is_ready(pod)})
        self.expect(not states, f"{title} has a pod that is {', and one that is '.join(states)}.")
        self.expect(len(ready) == wanted, f"{title} asks for {wanted}, and has {len(ready)} ready.")
        status = owner.get("status", {})
        is_observed = status.get("observedGeneration") == owner["metadata"]["generation"]
        is_updated = owner["kind"] == "ReplicaSet" or status.get("updatedReplicas") == status.get("replicas") == wanted
        self.expect(is_observed and is_updated, f"{title} has not finished rolling out.")
        return ready

    def replace_pods(self, reference: str) -> list[Object]:
        """Delete the pods of a workload, and return their successors when those are ready."""
        old = self.ready_pods(reference)
        for pod in old:
            self.delete(f"pod/{meta.name(pod)}")

        def successors() -> list[Object]:
            remaining = {meta.uid(pod) for pod in self.list("pods")} & {meta.uid(pod) for pod in old}
            self.expect(not remaining, "The check has deleted the pods, and they are still stopping.")
            return self.ready_pods(reference)

        return self.until(successors)

    def static_pods(self) -> list[Object]:
        """Return the mirror pods of all namespaces."""
        pods = self.call("GET", "/api/v1/pods")["items"]
        return [pod for pod in pods if "kubernetes.io/config.mirror" in meta.annotations(pod)]

    def activity(self) -> list[str]:
        """Return a value that changes when somebody writes an object, or pauses or resumes a component."""
        try:
            lines = self.read("/metrics").splitlines()
        except ApiError, TransportError, TimeoutError:
            lines = []
        return faults.paused(self.home) + [
            line for line in lines if _WRITE_COUNTER.match(line) and not _ROUTINE.search(line)
        ]

    def read(self, path: str) -> str:
        """Return the text at a path of the API server, such as a pod's log."""
        return self._background.run(self.client.request("GET", path)).content.decode(errors="replace")

    def run(self, pod: Object, *command: str) -> tuple[bool, str]:
        """Run a command in a pod's first container. Return whether it succeeded, and its output."""
        return self._background.run(self._exec(pod, *command))

    def visit(self, url: str, source: Object | None = None) -> tuple[bool, str]:
        """Send a GET from a pod of the course's image, by default ``client``. Return whether it succeeded, and the
        answer or the error.
        """
        return self.run(source or self.ready_pods(f"pod/{CLIENT}")[0], "visit", url)

    def request(self, url: str, source: Object | None = None) -> str:
        """Like :meth:`visit`, but expect success, and return the answer."""
        succeeded, answer = self.visit(url, source)
        self.expect(succeeded, f"A request to {url} failed: {answer}")
        return answer

    def ask(self, pod: Object, path: str = "/") -> dict[str, Any]:
        """Return what the course's application in a pod says about itself: its version, greeting and so on."""
        return json.loads(self.request(f"localhost:8080{path}?json", pod))

    async def _exec(self, target: Object, *command: str) -> tuple[bool, str]:
        pod = meta.name(target)
        path = self.client.resource("v1", "pods").path(meta.namespace(target) or self.namespace, pod, "exec")
        parameters = {"command": command, "stdout": "true", "stderr": "true"}
        if "spec" in target:
            parameters["container"] = target["spec"]["containers"][0]["name"]
        received = dict.fromkeys((streams.STDOUT, streams.STDERR, streams.OUTCOME), b"")
        connection = streams.connect(self.client, path, parameters, PROTOCOLS)
        try:
            async with asyncio.timeout(_EXEC_TIMEOUT), connection as channels:
                async for channel, data in channels.received():
                    received[channel] = received.get(channel, b"") + data
            outcome = parse_outcome(received[streams.OUTCOME])
        except CliError, TimeoutError:
            raise Unmet(f"The pod {pod} does not run the check's command.") from None
        has_run = outcome.get("status") == "Success" or outcome.get("reason") == "NonZeroExitCode"
        self.expect(has_run, f"The pod {pod} does not run the check's command: {outcome.get('message')}")
        output = (received[streams.STDOUT] + received[streams.STDERR]).decode(errors="replace").strip()
        return outcome.get("status") == "Success", output

    # -- changing --

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """Send a request to the API server, and return the object in its answer."""
        return self._background.run(self.client.json(method, path, body=body))

    def mk8s(self, *arguments: str) -> str:
        """Run ``mk8s`` on this cluster, and return its output. Raises ClusterError if it fails."""
        command, variables = self._mk8s()
        result = programs.run([*command, *arguments], env=variables, timeout=None)
        if result.code:
            raise ClusterError(f"mk8s {' '.join(arguments[:2])}: {result.errors.removeprefix('error: ')}")
        return result.output

    def build_web(self, version: int) -> None:
        """Give the nodes the image of this version of the course's application, with its commands web and visit."""
        with tempfile.TemporaryDirectory() as folder:
            os.chmod(folder, 0o755)  # for pods that do not run as root
            for name in ("web", "visit"):
                program = Path(folder, name)
                program.write_bytes((Path(__file__).with_name("image") / f"{name}.py").read_bytes())
                os.chmod(program, 0o755)
            flags = ["--from=mk8s.local/host", "--to=/app", "--env=PATH=/app:/usr/local/bin:/usr/bin:/bin"]
            self.mk8s("image", "build", folder, f"--tag={IMAGE}:{version}", f"--cmd=/app/web {version}", *flags)


def _is_owned(obj: Object, owners: set[str]) -> bool:
    return any(owner["uid"] in owners for owner in meta.owner_references(obj))


def _is_ready(pod: Object) -> bool:
    return is_active(pod) and meta.condition_is_true(pod, "Ready")


def _state(pod: Object) -> str:
    """Describe a pod that is not ready, no further than ``get pods`` does."""
    if meta.is_deleting(pod):
        return "Terminating"
    for container in pod["status"].get("containerStatuses", []):
        for state in container["state"].values():
            if reason := state.get("reason"):
                return f"not ready ({reason})"
    return "running but not ready" if pod["status"]["phase"] == "Running" else pod["status"]["phase"]
