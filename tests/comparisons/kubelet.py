"""Kubelet: a pod goes through the same statuses, and its containers see the same. It needs root and containerd.

The targets are two nodes of one cluster, both on containerd, in a network namespace with no route out. After each
step, the settled status is compared, with the phases so far and what the containers have reported.
"""

import asyncio
import json
import os
import re
import time
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from minik8s.apimachinery import meta
from minik8s.apimachinery.patch import MERGE_PATCH
from minik8s.kubeclient import Client, Config, InformerFactory
from tests.comparisons import pods
from tests.comparisons.clusters import LocalCluster, leave_the_network
from tests.comparisons.comparison import Comparison, Listed, Targets
from tests.comparisons.lockstep import settle
from tests.controllers.upstream.snapshot import _flow
from tests.waiting import eventually_async

_MASKS = (
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uid>"),
    (r"[0-9a-f]{64}", "<id>"),
    (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", "<time>"),
    (r"\b10\.(?!96\.)\d+\.0\.\d+", "<node-ip>"),
    (r"\b10\.(?!96\.)\d+\.\d+\.\d+", "<pod-ip>"),
    (r"kube-api-access-\w+", "kube-api-access"),
    (r"side-(real|ours)", "<side>"),
)
#: A state with one of these is on its way to another.
_PASSING = re.compile(r"CrashLoopBackOff|^containerStatuses.*ContainerCreating|^no status|^pending:", re.MULTILINE)


@dataclass
class Node:
    """One target. ``name`` is that of the node, and of the namespace of its pods."""

    name: str
    client: Client
    folder: Path
    players: dict = field(default_factory=dict)

    def notice(self, pod):
        if meta.namespace(pod) == self.name and (player := self.players.get(meta.name(pod))):
            player.notice(pod)

    async def prepare(self):
        await self.client.resource("v1", "namespaces").create({"metadata": {"name": self.name}})
        metadata = {"name": "data", "namespace": self.name}
        await self.client.resource("v1", "configmaps").create({"metadata": metadata, "data": pods.DATA})
        await self.client.resource("v1", "secrets").create({"metadata": metadata, "stringData": pods.DATA})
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
        self._phases = []
        self._hooked = []
        self.changed = time.monotonic()
        node.players[name] = self

    def notice(self, pod):
        self._status = pod["status"]
        self.changed = time.monotonic()
        if [pod["status"]["phase"]] != self._phases[-1:]:
            self._phases.append(pod["status"]["phase"])

    async def start(self, script):
        spec = pods.pod_spec(script, str(self._directory)) | {"nodeName": self._node.name}
        self._hooked = [step["name"] for step in script if "postStart" in step]
        self._directory.mkdir(parents=True)
        self._directory.chmod(0o777)
        for container in (*spec["initContainers"], *spec["containers"]):
            fifo = self._directory / f"{container['name']}.fifo"
            os.mkfifo(fifo)
            fifo.chmod(0o666)
        # The finalizer keeps the last status.
        metadata = {"name": self._name, "labels": {"app": "web", "b": ""}, "finalizers": ["example.com/hold"]}
        await self._api.create({"metadata": metadata | {"namespace": self._node.name}, "spec": spec})

    async def stop(self):
        del self._node.players[self._name]
        await self._api.delete(self._name, self._node.name, grace_period_seconds=1)
        released = {"metadata": {"finalizers": None}}
        await self._api.patch(self._name, released, self._node.name, content_type=MERGE_PATCH)

    async def play(self, step):
        self.changed = time.monotonic()
        if step["do"] == "delete":
            await self._api.delete(self._name, self._node.name)
        elif step["do"] == "exit":
            with suppress(OSError):  # the container is not running, or the shrinker has removed it
                fifo = os.open(self._directory / f"{step['name']}.fifo", os.O_WRONLY | os.O_NONBLOCK)
                os.write(fifo, f"{step['code']}\n".encode())
                os.close(fifo)
        elif (switch := self._directory / f"{step['name']}.{step['do']}").exists():
            switch.unlink()
        else:
            switch.touch()

    def state(self):
        lines = [
            f"phases: {self._phases}",
            *(_status_lines(self._status) if "startTime" in self._status else ["no status"]),
        ]
        for file in sorted((*self._directory.glob("*.seen"), *self._directory.glob("*.trace"))):
            lines += [f"{file.name}: {line}" for line in file.read_text().splitlines()]
        lines += [f"pending: {file.name}" for file in sorted(self._directory.glob("*.liveness"))]
        traces = (self._directory / f"{name}.trace" for name in self._hooked)
        lines += [f"pending: {file.name}" for file in traces if file.exists() and file.read_text().endswith("start\n")]
        text = "\n".join(lines).replace(self._name, "<pod>")
        for pattern, mask in _MASKS:
            text = re.sub(pattern, mask, text)
        return text


def _status_lines(status):
    for name, value in sorted(status.items()):
        if name == "conditions":  # in their order, which kubectl describe shows
            yield from (f"condition: {_flow({k: v for k, v in each.items() if v is not None})}" for each in value)
        elif name.endswith("Statuses"):
            yield from (f"{name} {each['name']} {key}: {_flow(each[key])}" for each in value for key in sorted(each))
        else:
            yield f"{name}: {_flow(value)}"


def _without_generations(match):
    return re.sub(r"observedGeneration: \d+", "observedGeneration", match[0])


def _without_ready_reasons(match):
    return re.sub(r"(type: (Containers)?Ready, status: False).*", r"\1", match[0])


class Kubelet(Comparison):
    parallel = 4
    listed = (
        Listed("ours observes a finished pod's deletion", r"(?s)(Succeeded|Failed)'\].*?^phase:", _without_generations),
        Listed("ours always says PodFailed", r"(?s)Failed'\].*?^phase:", _without_ready_reasons),
        Listed("ours has these on disk", r"(/v/(secret|optional|downward|projected)) (tmpfs|ext.*|xfs|btrfs)$", r"\1"),
    )

    def difference(self, steps, real, ours):
        """Upstream loses a restarted container's lastState when it removes the dead container, at no fixed time."""
        for container in re.findall(r"^(\w+Statuses \w+) restartCount: [1-9]", real, re.MULTILINE):
            if f"\n{container} lastState: {{}}" in real:
                ours = re.sub(rf"(?<=\n{container} lastState: ).*", "{}", ours)
        return super().difference(steps, real, ours)

    def generate(self, random):
        return pods.generate(random)

    def simpler(self, step):
        optional = step.keys() - {"do", "name"} if step["do"] in pods.DECLARATIONS else ()
        return ({key: value for key, value in step.items() if key != dropped} for dropped in sorted(optional))

    @asynccontextmanager
    async def targets(self, real, folder):
        nodes = [
            {"name": "side-real", "upstream": {"kubelet": str(real / "kubelet")}},
            {"name": "side-ours", "flags": {"kubelet": {"seccomp-default": False}}},
        ]
        (folder / "cluster.json").write_text(json.dumps({"runtime": "containerd", "nodes": nodes}))
        leave_the_network()
        with LocalCluster(folder / "home", "cmp", f"--config={folder}/cluster.json") as cluster:
            async with Client(Config.load(str(cluster.kubeconfig))) as client:
                targets = Targets(*(Node(node["name"], client, folder / node["name"]) for node in nodes))
                informers = InformerFactory(client)
                for target in targets:
                    await target.prepare()
                    informers.informer("v1", "pods").on(target.notice, lambda _, new, to=target: to.notice(new))
                task = asyncio.create_task(informers.run())
                try:
                    await informers.wait_synced()
                    yield targets
                finally:
                    task.cancel()
                    await asyncio.gather(task, return_exceptions=True)

    async def compare(self, targets, script, name):
        players = [Player(target, name) for target in targets]
        declared = sum(step["do"] in pods.DECLARATIONS for step in script)
        await asyncio.gather(*(player.start(script) for player in players))
        try:
            for count in range(declared, len(script) + 1):
                if count > declared:
                    await asyncio.gather(*(player.play(script[count - 1]) for player in players))
                if difference := await settle(self, players, count, hold=6, quiet=45, passing=_PASSING):
                    return difference
            return None
        finally:
            await asyncio.gather(*(player.stop() for player in players))


COMPARISON = Kubelet()
