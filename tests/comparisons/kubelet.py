"""Kubelet: a pod goes through the same statuses, and its containers see the same. It needs root and containerd.

The targets are two nodes of one cluster, in a network namespace with no route out: upstream's kubelet on containerd,
and ours on the native runtime. After each step, the settled status is compared, with the phases so far and what the
containers have reported, and then the order of the statuses on the way there (:mod:`.status_order`).
"""

import asyncio
import json
import os
import re
import signal
import time
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from functools import lru_cache, partial
from pathlib import Path

import yaml

from minik8s.api import restarts
from minik8s.apimachinery import meta
from minik8s.apimachinery.patch import MERGE_PATCH
from minik8s.kubeclient import ApiError, Client, Config, InformerFactory
from tests.comparisons import pod_surroundings, pods, status_order
from tests.comparisons.clusters import LocalCluster, leave_the_network
from tests.comparisons.comparison import Comparison, Difference, Listed, Targets
from tests.comparisons.lockstep import settle
from tests.comparisons.restarts import Restarts
from tests.controllers.upstream.snapshot import _flow
from tests.waiting import eventually_async, stretched

_MASKS = (
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uid>"),
    (r"[0-9a-f]{64}", "<id>"),
    (r"(containerd|native)://", "<runtime>://"),
    (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", "<time>"),
    (r"10\.(?!96\.)\d+\.0\.\d+", "<node-ip>"),
    (r"10\.(?!96\.)\d+\.\d+\.\d+", "<pod-ip>"),
    (r"kube-api-access-\w+", "kube-api-access"),
    (r"(side-|(?<=<pod>\.))(real|ours)", "<side>"),
    (r"(kube-\w+)/1\.\d+", r"\1/<version>"),
    (r"(?m)(: WEB_.*)10\.96\.\d+\.\d+", r"\1<service-ip>"),
    (r"(?m)^.*\.seen: /v/(memory|empty)/a(/b)? d .*\n", ""),  # another container's subPath, which may not exist yet
    (r"(, used: |capacity: |available: |was using |Threshold quantity: )\w+", r"\1<amount>"),
)
_SOURCES = {"configmaps": "data", "secrets": "stringData"}
_CONFIGURATION = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration"}
#: The seconds between two restarts of the kubelets, while other scripts run.
_RESTART_INTERVAL = 180
#: The longest wait for a step's ``until``. Upstream measures volumes only every minute or two.
_UNTIL_SECONDS = 150
_RUNTIME_ERRORS = "InvalidImageName|StartError|CreateContainerError|ErrImagePull|ImagePullBackOff"
_STARTING = ("PodInitializing", "ContainerCreating")
#: A state with one of these is on its way to another.
_PASSING = re.compile(
    r"CrashLoopBackOff|state: .*PostStartHookError|^no status|^pending:",
    re.MULTILINE,
)


@dataclass
class Node:
    """One target. ``name`` is that of the node, and of the namespace of its pods."""

    name: str
    client: Client
    folder: Path
    players: dict = field(default_factory=dict)
    cluster: LocalCluster | None = None

    @property
    def home(self):
        return self.cluster.kubeconfig.parent / "nodes" / self.name

    @property
    def kubelet_root(self):
        return self.home / "upstream/kubelet" if self.name == "side-real" else self.home

    def _player(self, obj, name):
        """Return the player of the pod ``name``. The other pods of a script are named like its own, with a suffix."""
        if meta.namespace(obj) != self.name:
            return None
        return self.players.get(name) or self.players.get("-".join(name.split("-")[:2]))

    def notice(self, pod):
        if player := self._player(pod, meta.name(pod)):
            player.notice(pod)

    def forget(self, pod):
        if player := self._player(pod, meta.name(pod)):
            player.surroundings.forget(pod)

    def notice_event(self, event):
        if meta.namespace(event) == self.name and (player := self.players.get(event["involvedObject"].get("name"))):
            player.events.add((event["reason"], event.get("message", "")))

    async def prepare(self):
        await self.client.resource("v1", "namespaces").create({"metadata": {"name": self.name}})
        service = {
            "metadata": {"name": "web", "namespace": self.name},
            "spec": {"ports": [{"name": "web-ui", "port": 80}]},
        }
        await self.client.resource("v1", "services").create(service)
        accounts = self.client.resource("v1", "serviceaccounts")

        async def has_account():
            return (await accounts.list(self.name))["items"]

        await eventually_async(has_account, "the default ServiceAccount", interval=0.5)


class Player:
    """Plays one script on one node."""

    def __init__(self, node, name):
        self._node = node
        self._name = name
        self._api = node.client.resource("v1", "pods")
        self._directory = node.folder / name
        self._status = {}
        self._lines = ["no status"]
        self._phases = []
        self._steps = {}
        self._policy = "Always"
        self._too_early = set()
        self._first_starts = {}
        self._ending = False
        self._until = None
        self.surroundings = pod_surroundings.Surroundings(node, name, self._directory)
        self.events = set()
        #: The statuses since the last step, after the one before it.
        self.statuses = []
        self.changed = time.monotonic()
        node.players[name] = self

    def notice(self, pod):
        if meta.name(pod) != self._name:
            self.surroundings.notice(pod)
            self.changed = time.monotonic()
            return
        self._status = pod["status"]
        self.statuses.append(pod["status"])
        if "startTime" in self._status:
            self._lines = list(_status_lines(self._status))
        self._too_early.update(each["name"] for each in self._running() if self._awaits_hook(each))
        for each in self._running():
            self._first_starts.setdefault(each["name"], meta.parse_time(each["state"]["running"]["startedAt"]))
        self.changed = time.monotonic()
        if [pod["status"]["phase"]] != self._phases[-1:] and not status_order.may_be_skipped(self._status):
            self._phases.append(pod["status"]["phase"])

    async def start(self, script):
        script = self.surroundings.resolve(script)
        declared = next((step for step in script if step["do"] == "pod"), {})
        self._until = declared.get("until")
        spec = pods.pod_spec(script, str(self._directory), self._name) | {"nodeName": self._node.name}
        self._steps = {step["name"]: step for step in script if step["do"] == "container"}
        self._policy = spec.get("restartPolicy", "Always")
        (self._directory / "cgi-bin").mkdir(parents=True)
        self._directory.chmod(0o777)
        for name, text in (("hook", pods.HOOK), ("away", pods.AWAY)):
            (self._directory / "cgi-bin" / name).write_text(text)
            (self._directory / "cgi-bin" / name).chmod(0o755)
        for container in (*spec["initContainers"], *spec["containers"]):
            self._prepare_files(container)
        for resource in _SOURCES:
            await self._sources(resource).create(self._source(resource, pods.DATA))
        for step in script:
            if step["do"] in ("object", "driver"):
                await self.surroundings.play(step)
        # The finalizer keeps the last status.
        metadata = {"name": self._name, "labels": {"app": "web", "b": ""}, "finalizers": ["example.com/hold"]}
        metadata |= declared.get("metadata", {})
        await self._api.create({"metadata": metadata | {"namespace": self._node.name}, "spec": spec})

    def _prepare_files(self, container):
        self._file(container, "readiness").touch()
        fifo = self._file(container, "fifo")
        os.mkfifo(fifo)
        fifo.chmod(0o666)

    async def stop(self):
        del self._node.players[self._name]
        await self._api.delete(self._name, self._node.name, grace_period_seconds=1)
        released = {"metadata": {"finalizers": None}}
        await self._api.patch(self._name, released, self._node.name, content_type=MERGE_PATCH)
        await self.surroundings.close()
        for resource in _SOURCES:
            with suppress(ApiError):  # a step has removed it
                await self._sources(resource).delete(self._name, self._node.name)

    def _sources(self, resource):
        return self._node.client.resource("v1", resource)

    def _source(self, resource, data):
        return {"metadata": {"name": self._name, "namespace": self._node.name}, _SOURCES[resource]: data}

    async def _disturb(self, step):
        """Edit or remove the pod's ConfigMap or Secret, and have the pod synced."""
        sources = self._sources(step["resource"])
        if step["do"] == "edit":
            await sources.update(self._source(step["resource"], pods.EDITED))
        else:
            await sources.delete(self._name, self._node.name)
        # Upstream refreshes volumes only at a sync, and nothing shows when its cache has the change.
        await asyncio.sleep(stretched(1))
        touched = {"metadata": {"annotations": {f"example.com/{step['resource']}": step["do"]}}}
        await self._api.patch(self._name, touched, self._node.name, content_type=MERGE_PATCH)

    async def play(self, step):
        self.changed = time.monotonic()
        self.statuses = [self._status]
        self._until = self.surroundings.resolve(step.get("until"))
        if step["do"] in pod_surroundings.STEPS:
            await self.surroundings.play(step)
        elif step["do"] == "delete":
            self._ending = True
            await self._api.delete(self._name, self._node.name, grace_period_seconds=step.get("grace"))
        elif step["do"] == "kill":
            self._kill_sandbox()
        elif step["do"] == "debug":
            await self._debug(step)
        elif step["do"] == "deadline":
            self._ending = True
            patch = {"spec": {"activeDeadlineSeconds": 1}}
            await self._api.patch(self._name, patch, self._node.name, content_type=MERGE_PATCH)
        elif step["do"] in ("edit", "remove"):
            await self._disturb(step)
        elif step["do"] in ("restart", "wait"):
            pass  # the comparison restarts the kubelets, for both nodes and all scripts
        elif step["do"] in ("exit", "liveness", "run") and not self._file(step, "alive").exists():
            pass  # the container is not running, or the shrinker has removed it
        elif step["do"] == "exit":
            self._file(step, "doomed").touch()
            self._send(step, step["code"])
        elif step["do"] == "run":
            self._send(step, f"run {self.surroundings.resolve(step['line'])}")
        elif (switch := self._file(step, step["do"])).exists():
            switch.unlink()
        else:
            switch.touch()

    async def _debug(self, step):
        """Add an ephemeral container."""
        self._prepare_files(step)
        patch = {"spec": {"ephemeralContainers": [pods.ephemeral_container(step)]}}
        await self.surroundings.play({"do": "patch", "patch": patch, "subresource": "ephemeralcontainers"})

    def _kill_sandbox(self):
        """Kill the first process of the PID namespace that the pod shares, whose name a container has noted."""
        namespace = (self._directory / "pid-namespace").read_text().strip()
        assert namespace != os.readlink("/proc/self/ns/pid")
        for marker in self._directory.glob("*.alive"):
            marker.unlink()
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):  # it has ended
                is_inside = os.readlink(process / "ns/pid") == namespace
                if is_inside and re.search(r"(?m)^NSpid:.*\t1$", (process / "status").read_text()):
                    os.kill(int(process.name), signal.SIGKILL)

    def _send(self, container, line):
        fifo = os.open(self._file(container, "fifo"), os.O_WRONLY | os.O_NONBLOCK)
        os.write(fifo, f"{line}\n".encode())
        os.close(fifo)

    def _file(self, container, suffix):
        return self._directory / f"{container['name']}.{suffix}"

    def _containers(self):
        return (*self._status.get("initContainerStatuses", ()), *self._status.get("containerStatuses", ()))

    def _running(self):
        return [each for each in self._containers() if "running" in each["state"]]

    def _count(self, container, word):
        """Return how often the container's trace has ``word``."""
        trace = self._file(container, "trace")
        return trace.read_text().splitlines().count(word) if trace.exists() else 0

    def _awaits_hook(self, container):
        has_hook = "postStart" in self._steps.get(container["name"], ())
        return has_hook and self._count(container, "postStart") <= container["restartCount"]

    def _is_behind(self, container):
        """Return whether the status of a running container has yet to follow its files, or they have to follow it."""
        step = self._steps.get(container["name"], {})
        started = "startup" not in step or self._file(container, "startup").exists()
        ready = step.get("readiness") in (None, "tcpSocket") or self._file(container, "readiness").exists()
        ready = ready and not container["name"].startswith("init")  # it is ready once it has succeeded
        return (
            self._count(container, "start") != container["restartCount"] + 1
            or not self._file(container, "alive").exists()
            or self._file(container, "doomed").exists()
            or ("liveness" in step and started and self._file(container, "liveness").exists())
            or any(
                self._first_run(step, probe) is None
                for probe in pods.timed_probes(step)
                if started or probe == "startup"
            )
            or (container["started"], container["ready"]) != (started, started and ready)
        )

    def _pending(self):
        """Yield what must still change, however long a busy machine takes."""
        yield from (each["name"] for each in self._running() if self._is_behind(each))
        if self._status.get("phase") in ("Succeeded", "Failed"):
            if status_order.facts(self._status).get(("pod", "PodReadyToStartContainers")) == "True":
                yield "the sandbox"
            return
        if self._ending:
            yield "the end"
        its_turn = True
        for each in self._containers():
            name = each["name"]
            code = each["state"].get("terminated", {}).get("exitCode")
            is_due = its_turn and each["state"].get("waiting", {}).get("reason") in _STARTING
            is_unreported = "running" not in each["state"] and self._file(each, "alive").exists()
            if is_due or is_unreported or (code is not None and self._restarts(name, code)):
                yield name
            if not name.startswith("app"):
                its_turn = its_turn and (each["started"] if name.startswith("sidecar") else code == 0)

    def _restarts(self, name, code):
        if name.startswith("sidecar"):
            return True
        may_restart = bool(code) or name.startswith("app")
        return may_restart and restarts.restarts(self._steps.get(name, {}), self._policy, code)

    def _first_run(self, step, probe):
        """Return when a probe first ran, or None if it has not."""
        times = self._file(step, f"{probe}.times")
        lines = times.read_text().split() if times.exists() else ()
        return float(lines[0]) if lines else None

    def _probe_lines(self):
        """Yield whether each timed probe has waited for its initial delay, and in which period a liveness probe came.

        Upstream counts periods from the pod's arrival, so they are comparable only for a container that starts at
        once. Our other probes may come sooner than upstream's, since such a failure does not count.
        """
        starts_at_once = all(name.startswith("app") and "postStart" not in step for name, step in self._steps.items())
        for name, step in self._steps.items():
            for probe in pods.timed_probes(step):
                first = self._first_run(step, probe)
                if first is None or name not in self._first_starts:
                    continue
                if first < self._first_starts[name] + step["probeDelay"]:
                    yield f"{name}: its {probe} probe ran within the initial delay"
                if probe == "liveness" and starts_at_once and "startup" not in step:
                    periods = (first - meta.parse_time(self._status["startTime"])) / pods.PERIOD
                    yield f"{name}: its liveness probe first ran after {int(periods + 0.25)} periods"

    def state(self):
        lines = [f"phases: {self._phases}", *self._lines, *self._probe_lines()]
        for file in sorted((*self._directory.glob("*.seen"), *self._directory.glob("*.trace"))):
            lines += [f"{file.name}: {line}" for line in file.read_text().splitlines()]
        lines += [f"running before the end of its postStart hook: {name}" for name in sorted(self._too_early)]
        lines += self.surroundings.lines(self.events)
        if self._until is None:
            lines += [f"pending: {what}" for what in self._pending()]
        elif not re.search(self._until, "\n".join(lines), re.MULTILINE):
            lines.append(f"pending: a match of {self._until}")
        return _masked("\n".join(lines).replace(self._name, "<pod>"))

    @property
    def is_waiting(self):
        """Whether the state has yet to match the last step's ``until``."""
        return self._until is not None and "\npending: a match of " in self.state()


def _status_lines(status):
    for name, value in sorted(status.items()):
        if name == "conditions":  # in their order, which kubectl describe shows
            ordered = sorted(value, key=lambda each: each["type"].startswith("PodResize"))  # their place is listed
            yield from (f"condition: {_flow({k: v for k, v in each.items() if v is not None})}" for each in ordered)
        elif name.endswith("Statuses"):
            yield from (f"{name} {each['name']} {key}: {_flow(each[key])}" for each in value for key in sorted(each))
        else:
            yield f"{name}: {_flow(value)}"


@lru_cache(maxsize=100)
def _masked(text):
    for pattern, mask in _MASKS:
        text = re.sub(pattern, mask, text)
    return text


class Kubelet(Comparison):
    parallel = 4
    listed = (
        Listed("containerd 1.6 does not report the user", r"^\w+Statuses \w+ user: .*\n"),
        Listed("the native runtime reports the image as the pod names it", r"( image: mk8s.local/host):latest$", r"\1"),
        Listed("the native runtime has no digest for the host's image", r"( imageID: )mk8s.local/host@", r"\1"),
        Listed("a container that could not start has no start time", r"(StartError, startedAt: )\S+?}", r"\1null}"),
        Listed("runtimes word their errors differently", rf"message: .*(, reason: ({_RUNTIME_ERRORS}))", r"\1"),
        Listed("a failed pull shows only briefly as such", r"ErrImagePull", "ImagePullBackOff"),
        Listed("ours names the file in its volume", r'(in file ")/[^"]*/', r"\1"),
        Listed("a resize's conditions have no time", r"lastProbeTime: <time>, "),
        Listed("only containers' usage is checked", r"(cannot decrease memory limits: ).*\)\]?", r"\1"),
        Listed("the status skips other phases", r"^phases: .*\n(?=(.*\n)*.*AllContainersRestarting)"),
        Listed("v1.34 does not report a pod's totals", r"^(allocatedResources|resources): .*\n"),
        Listed("runc leaves the tmpfs above the v1 hierarchies writable", r"(: /sys/fs/cgroup) r[ow]$", r"\1"),
    )

    def __init__(self, runtime="native"):
        self._runtime = runtime
        self._restarts = None
        self._folder = None

    def difference(self, steps, real, ours):
        """Upstream loses a restarted container's lastState when it removes the dead container, at no fixed time."""
        for container in re.findall(r"^(\w+Statuses \w+) restartCount: [1-9]", real, re.MULTILINE):
            if f"\n{container} lastState: {{}}" in real:
                ours = re.sub(rf"(?<=\n{container} lastState: ).*", "{}", ours)
        for container, state in re.findall(r"^(\w+Statuses \w+) state: (\{terminated.*)", real, re.MULTILINE):
            if f"\n{container} lastState: {state}\n" in real:  # it was waiting to restart: a listed difference
                ours = re.sub(rf"(?<=\n{container} lastState: ).*", lambda _, same=state: same, ours)
        for sidecar, last in re.findall(r"^(\w+Statuses sidecar\d) lastState: (\{terminated.*)", real, re.MULTILINE):
            is_unknown = re.search(rf"\n{sidecar} state: .*ContainerStatusUnknown", real)
            if is_unknown and f"\n{sidecar} state: {last}\n" in ours:  # it could not be restarted: a listed difference
                real, ours = (re.sub(rf"\n{sidecar} (state|lastState): .*", "", text) for text in (real, ours))
        if "\nmessage: Pod was rejected" in real:  # a listed difference
            ours = re.sub(r"(?m)^(condition|hostIPs?): .*\n", "", ours)
        if re.search(r"\nphase: (Succeeded|Failed)", real) and "\npodIP" not in real:  # lost at a restart: listed
            ours = re.sub(r"(?m)^podIPs?: .*\n", "", ours)
        if "\nreason: Evicted" in real:  # upstream removes the containers at once: a listed difference
            real, ours = (re.sub(r"(?m)^\w+Statuses .*\n", "", text) for text in (real, ours))
        return super().difference(steps, real, ours)

    def generate(self, random):
        return pods.generate(random)

    def load(self, folder):
        for file in sorted(folder.glob("*.yaml")):
            yield from yaml.safe_load(file.read_text()).items()

    def simpler(self, step):
        optional = step.keys() - {"do", "name"} if step["do"] in ("pod", "container") else ()
        return ({key: value for key, value in step.items() if key != dropped} for dropped in sorted(optional))

    @asynccontextmanager
    async def targets(self, real, folder):
        self._folder = folder
        self._configure({})
        real_flags = {"config": str(folder / "side-real.json")}
        our_flags = {"config": str(folder / "side-ours.json"), "seccomp-default": False}
        nodes = [
            {"name": "side-real", "upstream": {"kubelet": str(real / "kubelet")}, "flags": {"kubelet": real_flags}},
            {"name": "side-ours", "flags": {"kubelet": our_flags}},
        ]
        (folder / "cluster.json").write_text(json.dumps({"runtime": self._runtime, "nodes": nodes}))
        leave_the_network()
        with LocalCluster(folder / "home", "cmp", f"--config={folder}/cluster.json") as cluster:
            async with Client(Config.load(str(cluster.kubeconfig))) as client:
                names = (node["name"] for node in nodes)
                targets = Targets(*(Node(name, client, folder / name, cluster=cluster) for name in names))
                self._restarts = Restarts(partial(_restart_kubelets, cluster, targets), _RESTART_INTERVAL)
                informers = InformerFactory(client)
                for target in targets:
                    await target.prepare()
                    informers.informer("v1", "pods").on(
                        target.notice, lambda _, new, to=target: to.notice(new), target.forget
                    )
                    informers.informer("v1", "events").on(target.notice_event)
                task = asyncio.create_task(informers.run())
                try:
                    await informers.wait_synced()
                    yield targets
                finally:
                    task.cancel()
                    await asyncio.gather(task, return_exceptions=True)

    def _configure(self, fields, resolv_conf=None):
        """Write the KubeletConfiguration with which both kubelets will start next, and their ``resolv.conf``."""
        if resolv_conf is not None:
            (self._folder / "resolv.conf").write_text(resolv_conf)
            fields = fields | {"resolvConf": str(self._folder / "resolv.conf")}
        logs = self._folder / "home/cmp/nodes/side-real/upstream/logs"
        real = {"podLogsDir": str(logs), "failCgroupV1": False}
        (self._folder / "side-real.json").write_text(json.dumps(_CONFIGURATION | real | fields))
        (self._folder / "side-ours.json").write_text(json.dumps(_CONFIGURATION | fields))

    async def _reset_configuration(self):
        self._configure({})
        await self._restarts.request()

    async def compare(self, targets, script, name):
        players = [Player(target, name) for target in targets]
        declared = sum(step["do"] in pods.DECLARATIONS for step in script)
        async with AsyncExitStack() as cleanup, AsyncExitStack() as undisturbed:
            if any("configuration" in step for step in script):
                cleanup.push_async_callback(self._reset_configuration)
            has_lost_source = False
            for count in range(declared, len(script) + 1):
                step = script[count - 1]
                # After a restart, upstream would wait for a lost source: a listed difference.
                if not has_lost_source:
                    await undisturbed.aclose()
                    if "configuration" in step:
                        self._configure(step["configuration"], step.get("resolvConf"))
                    if step["do"] == "restart":
                        await self._restarts.request()
                    await undisturbed.enter_async_context(self._restarts.held_off())
                has_lost_source = has_lost_source or step["do"] in ("edit", "remove")
                if count == declared:
                    await asyncio.gather(*(player.start(script) for player in players))
                    for player in players:
                        cleanup.push_async_callback(player.stop)
                else:
                    await asyncio.gather(*(player.play(step) for player in players))
                if difference := await self._compare_step(players, count, step):
                    return difference
            return None

    async def _compare_step(self, players, count, step):
        quiet = min(stretched(50), 120)  # longer than the longest back-off
        deadline = time.monotonic() + _UNTIL_SECONDS
        while any(player.is_waiting for player in players) and time.monotonic() < deadline:
            await asyncio.sleep(1)
        if difference := await settle(self, players, count, hold=5, quiet=quiet, passing=_PASSING):
            return difference
        assert not players[0].is_waiting, f"step {count} did not lead to its `until`:\n{players[0].state()}"
        statuses = (player.statuses for player in players)
        if pairs := status_order.inversions(*statuses, past_deadline=step["do"] == "deadline"):
            real = "\n".join(f"{first} before {second}" for first, second in pairs)
            ours = "\n".join(f"{second} before {first}" for first, second in pairs)
            return Difference(count, real, ours)
        return None


async def _restart_kubelets(cluster, targets):
    """Crash both kubelets, and wait until their successors have taken the pods over."""
    await asyncio.to_thread(cluster.mk8s, "kill", "--name", cluster.name, *(f"kubelet-{node.name}" for node in targets))
    killed = time.time()
    leases = targets.real.client.resource("coordination.k8s.io/v1", "leases")

    async def are_back():
        found = [await leases.get(node.name, "kube-node-lease") for node in targets]
        return all(meta.parse_time(lease["spec"]["renewTime"]) > killed for lease in found)

    await eventually_async(are_back, "both kubelets", 120, interval=0.5)
    await asyncio.sleep(2 * pods.PERIOD)  # upstream reports pods as unready until it has probed them again


COMPARISON = Kubelet()
