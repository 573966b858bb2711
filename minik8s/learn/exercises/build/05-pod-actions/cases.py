"""Runs the kubelet's decisions against a model of a container runtime, and looks at what is running afterwards."""

from random import Random
from typing import Any

from minik8s.apimachinery import v1
from minik8s.kubelet import criapi
from minik8s.kubelet.container import labels
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.criapi import ContainerState
from minik8s.kubelet.kuberuntime.actions import PodActions, compute_pod_actions, should_restart
from minik8s.kubelet.probes.results import ProbeType, ResultsManager
from minik8s.learn.story import Story, case

POLICIES = ("Always", "OnFailure", "Never")
MAX_SYNCS = 5


class Pod:
    """A pod on a node. Each event is followed by syncs until the kubelet rests, and by a look at the outcome."""

    def __init__(self, story: Story, policy: str, *names: str, **fields: object) -> None:
        own = "".join(f"; its containers have {field}: {value}" for field, value in fields.items())
        story.scene(f"a pod with restartPolicy: {policy} has the containers {list(names)}{own}")
        self.story = story
        self.policy = fields.get("restartPolicy", policy)
        probes = {kind.field: {"exec": {"command": ["true"]}} for kind in ProbeType}
        self.containers: dict[str, Any] = {name: {"name": name, "image": "v1", **probes, **fields} for name in names}
        spec: v1.PodSpec = {"restartPolicy": policy, "containers": list(self.containers.values())}
        self.object: v1.Pod = {"metadata": {"name": "web", "namespace": "default", "uid": "uid"}, "spec": spec}
        metadata = criapi.PodSandboxMetadata("web", "uid", "default")
        self.sandbox = criapi.PodSandboxStatus("sandbox", metadata, criapi.SandboxState.READY, 0, {}, {})
        self.observed = ObservedPod("uid", [self.sandbox])
        self.probes = ResultsManager()
        self.kills: dict[str, ProbeType | None] = {}
        self.starts = dict.fromkeys(names, 0)
        self._sync()
        self._require(dict.fromkeys(names, 1), set(names))

    def running(self) -> set[str]:
        return {labels.container_name(container) for container in self.observed.running}

    def _status(self, name: str) -> criapi.ContainerStatus:
        status = self.observed.container(name)
        assert status is not None, "the first sync has started every container"
        return status

    def _stop(self, status: criapi.ContainerStatus, code: int = 0) -> None:
        status.state = ContainerState.EXITED
        status.exit_code = code

    def _sync(self) -> None:
        for _ in range(MAX_SYNCS):
            actions = compute_pod_actions(self.object, self.observed, self.probes)
            if actions.is_empty:
                return
            self._apply(actions)
            if actions.kill_pod:
                return
        self.story.fail("Nothing else has happened, but the kubelet keeps acting. It never comes to rest.")

    def _apply(self, actions: PodActions) -> None:
        story = self.story
        for kill in actions.kill:
            story.say(f"    the kubelet kills {kill.name}, which exits with 0: {kill.message}")
            story.require(kill.message, "The kill has no message, so the pod's events do not explain it.")
            story.require(kill.container in self.observed.containers, "The kill does not name a container's status.")
            self.kills[kill.name] = kill.probe
            self._stop(kill.container)
        if actions.kill_pod:
            story.say("    nothing keeps running or is to start, so the kubelet ends the pod")
            self.sandbox.state = criapi.SandboxState.NOTREADY
            for status in self.observed.running:
                self._stop(status)
        for container in actions.containers:
            story.require(container in self.containers.values(), f"{container!r} is not a container of the pod's spec.")
            name = container["name"]
            story.say(f"    the kubelet starts {name}")
            story.require(name not in self.running(), f"The old {name} may still have a process, so now two may run.")
            restarts = len(self.observed.containers_named(name))
            status = criapi.ContainerStatus(
                f"{name}-{restarts}", "sandbox", criapi.ContainerMetadata(name, restarts), container["image"], "",
                ContainerState.RUNNING, 0, labels.container_labels(self.object, container),
                labels.container_annotations(self.object, container, restarts),
            )  # fmt: skip
            self.observed.containers.insert(0, status)
            self.starts[name] += 1

    def _require(self, starts: dict[str, int], running: set[str]) -> None:
        story = self.story
        for name, count in self.starts.items():
            story.require(count <= starts[name], f"{name} was started again, and should not have been.")
            story.require(name in self.running() or name not in running, f"{name} should be running, and is not.")
            story.require(name in running or name not in self.running(), f"{name} is running, and should not be.")
            story.require(count == starts[name], f"{name} was left as it is, and should have been replaced.")
        has_ended = self.sandbox.state is criapi.SandboxState.NOTREADY
        story.require(running or has_ended, "No container is left, but the pod does not end.")

    def _then(self, name: str, *, stops: bool, restarts: bool) -> None:
        """Sync, and require that only this container changes, and in this way."""
        starts = self.starts | {name: self.starts[name] + restarts}
        others = self.running() - {name}
        self.kills.clear()
        self._sync()
        self._require(starts, others if stops and not restarts else others | {name})

    def exit(self, name: str, code: int, *, restarts: bool | None = None) -> None:
        self.story.say(f"{name} exits with {code}")
        self._stop(self._status(name), code)
        if restarts is None:
            restarts = self.policy == "Always" or (self.policy == "OnFailure" and code != 0)
        self._then(name, stops=True, restarts=restarts)

    def probe(self, name: str, kind: ProbeType, good: bool) -> None:
        self.story.say(f"the {kind.field} of {name} {'passes' if good else 'fails'}")
        self.probes.set(kind, self._status(name).id, good, "uid")
        is_fatal = not good and kind is not ProbeType.READINESS
        self._then(name, stops=is_fatal, restarts=is_fatal and self.policy != "Never")
        if is_fatal:
            self.story.require(self.kills.get(name) is kind, "The kill does not name the probe that failed.")

    def change_image(self, name: str) -> None:
        self.story.say(f"the user changes the image of {name}")
        self.containers[name]["image"] += ".1"
        self._then(name, stops=True, restarts=True)

    def lose(self, name: str, state: ContainerState) -> None:
        what = "created, but never started" if state is ContainerState.CREATED else "in an unknown state"
        self.story.say(f"after a crash, the runtime reports {name} as {what}")
        self._status(name).state = state
        self._then(name, stops=True, restarts=True)


@case("Containers start once, and are then left alone.")
def starting(story: Story) -> None:
    for policy in POLICIES:
        pod = Pod(story, policy, "app", "log")
        for kind in ProbeType:
            pod.probe("app", kind, True)
        restarts = should_restart(pod.containers["app"], pod.object, pod.observed)
        story.require(not restarts, "should_restart is true of a container that is running.")


@case("A container that exits is restarted as its policy says.")
def exits(story: Story) -> None:
    for policy in POLICIES:
        for names in (["app", "log"], ["app"]):
            for code in (0, 1):
                Pod(story, policy, *names).exit("app", code)
    Pod(story, "Always", "app", restartPolicy="Never").exit("app", 1)
    rules = [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]
    Pod(story, "Never", "app", restartPolicy="Never", restartPolicyRules=rules).exit("app", 42, restarts=True)


@case("Nothing is restarted in a pod that is being deleted.")
def deleting(story: Story) -> None:
    pod = Pod(story, "Always", "app", "log")
    story.say("the user deletes the pod")
    pod.object["metadata"]["deletionTimestamp"] = "2030-01-01T00:00:00Z"
    pod.exit("app", 1, restarts=False)


@case("Each probe has its own consequence.")
def probes(story: Story) -> None:
    for policy in POLICIES:
        for kind in ProbeType:
            for names in (["app", "log"], ["app"]):
                Pod(story, policy, *names).probe("app", kind, False)


@case("A new image replaces the container.")
def images(story: Story) -> None:
    for policy in POLICIES:
        Pod(story, policy, "app", "log").change_image("app")


@case("The kubelet recovers from a crash, and never runs a container twice.")
def crashes(story: Story) -> None:
    for policy in POLICIES:
        for state in (ContainerState.CREATED, ContainerState.UNKNOWN):
            Pod(story, policy, "app", "log").lose("app", state)


@case("100 pods live through random events.", seeds=100)
def simulation(story: Story) -> None:
    random = Random(story.seed)
    pod = Pod(story, random.choice(POLICIES), "app", "log", "proxy")
    events = [
        lambda name: pod.exit(name, random.choice([0, 1, 137])),
        lambda name: pod.probe(name, random.choice(list(ProbeType)), random.random() < 0.5),
        lambda name: pod.lose(name, random.choice([ContainerState.CREATED, ContainerState.UNKNOWN])),
        pod.change_image,
    ]
    for _ in range(12):
        if pod.running():
            random.choice(events)(random.choice(sorted(pod.running())))
