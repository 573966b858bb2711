"""Plays the steps of written scripts that concern what is around their pod: other objects, a CSI driver, commands.

In a step, ``<pod>`` stands for the pod's name, ``<side>`` for its node and namespace, and ``<ctl>`` for its control
directory. The names of a script's objects start with ``<pod>``, and also have ``<side>`` if they have no namespace.
``<driver>`` is the name of its CSI driver.

- ``object`` creates an object before the pod, and ``create`` after it. ``patch`` changes one, by default the pod.
- ``manifest`` writes a static pod, or removes it.
- ``driver`` starts a CSI driver before the pod. ``break`` makes its ``calls`` fail, and ``attach`` attaches its volume.
- ``command`` runs ``mk8s``, and ``event`` names a reason. Their output and messages become part of the state.

The pod's player has further steps: ``run`` has a container run a shell ``line``, ``debug`` adds an ephemeral container,
``kill`` ends the sandbox, ``wait`` does nothing, and a ``restart`` can have a KubeletConfiguration. With ``until``, any
step waits for the state to match that pattern. For the start, it is a field of the ``pod`` step, like ``metadata`` and
``writtenVolumes``.
"""

import asyncio
import json
import subprocess
from contextlib import AsyncExitStack

from google.protobuf.json_format import MessageToDict

from minik8s.apimachinery import meta
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH
from minik8s.kubelet.volumes.csi import attachments
from tests.controllers.upstream.snapshot import _flow
from tests.kubelet.volumes.csi.driver import NodeDriver
from tests.waiting import eventually_async

STEPS = ("object", "driver", "create", "patch", "manifest", "command", "event", "break", "attach")
#: Kind -> API version, resource, and whether it is namespaced.
_KINDS = {
    "CSIDriver": ("storage.k8s.io/v1", "csidrivers", False),
    "ConfigMap": ("v1", "configmaps", True),
    "PersistentVolume": ("v1", "persistentvolumes", False),
    "PersistentVolumeClaim": ("v1", "persistentvolumeclaims", True),
    "Pod": ("v1", "pods", True),
    "PriorityClass": ("scheduling.k8s.io/v1", "priorityclasses", False),
    "RuntimeClass": ("node.k8s.io/v1", "runtimeclasses", False),
    "Secret": ("v1", "secrets", True),
    "VolumeAttachment": ("storage.k8s.io/v1", "volumeattachments", False),
}


class Surroundings:
    """What one script has around its pod ``name`` on ``node``. ``directory`` is the pod's control directory."""

    def __init__(self, node, name, directory):
        self._node = node
        self._name = name
        self._directory = directory
        self._cleanup = AsyncExitStack()
        self._driver = None
        self._driver_name = f"{name}.{node.name.removeprefix('side-')}"  # short, for the path of its socket
        self._outputs = []
        self._reasons = []
        self._pods = {}
        self._failed = []

    def resolve(self, value):
        """Return ``value`` with its placeholders replaced."""
        text = json.dumps(value).replace("<pod>", self._name).replace("<side>", self._node.name)
        return json.loads(text.replace("<ctl>", str(self._directory)).replace("<driver>", self._driver_name))

    def notice(self, pod):
        """Take note of the status of another pod of the script."""
        name = meta.name(pod)
        status = pod["status"]
        disruption = meta.get_condition(pod, "DisruptionTarget") or {}
        self._pods[name] = meta.pick(status, "phase", "reason", "message") | meta.pick(disruption, "type")
        if status["phase"] == "Failed" and name not in self._failed:
            self._failed.append(name)

    def forget(self, pod):
        self._pods.pop(meta.name(pod), None)

    async def play(self, step):
        step = self.resolve(step)
        match step["do"]:
            case "object" | "create":
                await self._create(step["object"])
            case "patch":
                await self._patch(step)
            case "manifest":
                self._write_manifest(step.get("object"))
            case "command":
                await self._run(step["words"])
            case "event":
                self._reasons.append(step["reason"])
            case "driver":
                await self._start_driver(step)
            case "attach":
                await self._attach()
            case "break":
                self._driver.broken = dict.fromkeys(step["calls"], "it is broken")

    async def close(self):
        await self._cleanup.aclose()

    def _client(self, kind):
        """Return the client of a kind, and the namespace of its objects."""
        version, resource, is_namespaced = _KINDS[kind]
        return self._node.client.resource(version, resource), self._node.name if is_namespaced else None

    async def _create(self, obj):
        client, namespace = self._client(obj["kind"])
        await client.create({"apiVersion": _KINDS[obj["kind"]][0], **obj}, namespace)
        self._cleanup.push_async_callback(self._delete, obj["kind"], meta.name(obj))

    async def _patch(self, step):
        client, namespace = self._client(step.get("kind", "Pod"))
        options = {"content_type": STRATEGIC_MERGE_PATCH, "subresource": step.get("subresource")}
        await client.patch(step.get("name", self._name), step["patch"], namespace, **options)

    async def _delete(self, kind, name):
        client, namespace = self._client(kind)
        await client.delete(name, namespace, grace_period_seconds=0)  # the next script may need a pod's room

    def _write_manifest(self, pod):
        """Write the script's static pod, or remove it."""
        path = self._node.home / "manifests" / f"{self._name}.json"
        if pod is None:
            path.unlink(missing_ok=True)
            return
        draft = self._directory / "manifest"
        draft.write_text(json.dumps({"apiVersion": "v1", **pod}))
        draft.rename(path)
        self._cleanup.callback(path.unlink, missing_ok=True)

    async def _run(self, words):
        try:
            output = await asyncio.to_thread(self._node.cluster.mk8s, "-n", self._node.name, *words)
        except subprocess.CalledProcessError as error:
            output = f"{error.stdout}{error.stderr}exit code {error.returncode}"
        self._outputs += [f"{' '.join(words)}: {line}" for line in output.splitlines()]

    async def _start_driver(self, step):
        self._driver = NodeDriver(self._directory / "disks", self._node.kubelet_root, name=self._driver_name)
        self._driver.capabilities = step.get("capabilities", self._driver.capabilities)
        await self._driver.start()
        self._cleanup.push_async_callback(self._driver.stop)

    async def _attach(self):
        """Act as the driver's attacher, for the volume with the handle ``disk``."""
        name = attachments.name_of(self._driver.name, "disk", self._node.name)
        client, _ = self._client("VolumeAttachment")

        async def exists():
            return name in map(meta.name, (await client.list())["items"])

        await eventually_async(exists, "the VolumeAttachment", interval=1)
        status = {"attached": True, "attachmentMetadata": {"device": "one"}}
        await client.patch(name, {"status": status}, subresource="status")

    def _calls(self):
        """Yield the driver's requests that concern a volume, without the paths that the kubelet chooses."""
        for method, request in self._driver.asked if self._driver else ():
            if fields := MessageToDict(request):
                yield f"{method}: {_flow({k: '<path>' if k.endswith('Path') else v for k, v in fields.items()})}"

    def lines(self, events):
        """Yield what the steps have shown. ``events`` are the pod's, as pairs of a reason and a message."""
        yield from self._outputs
        yield from sorted(set(self._calls()))
        yield from (f"pod {name}: {_flow(status)}" for name, status in sorted(self._pods.items()))
        if self._failed:
            yield f"failed in this order: {self._failed}"
        for reason in self._reasons:
            messages = sorted(message for each, message in events if each == reason)
            yield from [f"event {reason}: {message}" for message in messages] or [f"pending: the event {reason}"]
