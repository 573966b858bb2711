"""The operator as a Pod from its Deployment's template, on the cluster's only real node."""

import contextlib
import copy
import shutil
import socket
import sys

from minik8s.api.poddefaults import containers_of
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, untyped
from minik8s.cluster.host.networking import network
from minik8s.cluster.operations.images import catalog
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import HostBridge, Rootless
from minik8s.kubeclient import ApiError
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.checkpoint import Ref
from minik8s.operatorcheck.run import OPERATOR_LABEL, Observer
from minik8s.operatorcheck.setup import Setup
from minik8s.util import wait
from minik8s.util.host import programs

_NODE = "node-1"
_STOP_TIMEOUT = 30.0
#: Reasons for which a container waits in vain.
_FATAL_WAITING_REASONS = frozenset((
    "ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "CreateContainerConfigError",
    "CreateContainerError", "RunContainerError",
))  # fmt: skip


def load_images(home: Home, setup: Setup) -> None:
    """Copy the operator's images from docker or podman, if they are there. The kubelet pulls any other. Blocks."""
    for image in sorted({container["image"] for container in containers_of(setup.template["spec"])}):
        if image.startswith("mk8s.local/") or not _is_in_an_engine(image):
            continue
        command = [sys.executable, "-P", "-m", "minik8s", "image", "load", f"--name={home.name}", "--", image]
        variables = {**control.environment(), "MK8S_HOME": str(home.path.parent)}
        result = programs.run(command, env=variables, timeout=None)
        if result.code:
            raise CheckError(f"cannot load the image {image}: {result.errors}")


def _is_in_an_engine(image: str) -> bool:
    commands = ([engine, "image", "inspect", "--", image] for engine in catalog.ENGINES if shutil.which(engine))
    return any(programs.run(command).code == 0 for command in commands)


def pod_of(setup: Setup, name: str, host: str, port: int) -> Object:
    """Return the operator's Pod, which finds the API server at this address. It has no probes, so that it is an
    endpoint as soon as it runs, and no resource requests, so that it fits on any machine.
    """
    template = copy.deepcopy(setup.template)
    spec = template["spec"]
    address = {"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": str(port)}
    for container in containers_of(spec):
        for key in ("startupProbe", "readinessProbe", "livenessProbe", "lifecycle", "resources"):
            untyped(container).pop(key, None)
        container["imagePullPolicy"] = "IfNotPresent"
        variables: list[v1.EnvVar] = [{"name": variable, "value": value} for variable, value in address.items()]
        container["env"] = [*(container.get("env") or ()), *variables]
    for key in ("nodeSelector", "affinity"):
        spec.pop(key, None)
    spec |= {"nodeName": _NODE, "restartPolicy": "Never", "terminationGracePeriodSeconds": 0}
    metadata = template.get("metadata") or {}
    labels = {**(metadata.get("labels") or {}), OPERATOR_LABEL: "true"}
    return {
        "metadata": {**metadata, "name": name, "namespace": setup.operator_namespace, "labels": labels},
        "spec": spec,
    }


class OperatorPod:
    """An :class:`.process.Operator` whose every incarnation is a new Pod."""

    def __init__(self, home: Home, observer: Observer, setup: Setup) -> None:
        self._home = home
        self._spec = Spec.load(home)
        self._observer = observer
        self._setup = setup
        self._pods = observer.client.resource("v1", "pods")
        self._namespace = setup.operator_namespace
        self._incarnations = 0
        self._name = ""
        self._output = ""
        self._bytes_taken = 0

    async def prepare(self) -> None:
        """Keep all other Pods off the real node."""
        taints = [{"key": OPERATOR_LABEL, "effect": "NoSchedule"}]
        await self._observer.client.resource("v1", "nodes").patch(_NODE, {"spec": {"taints": taints}})

    def listener(self) -> socket.socket:
        # Without root, a relay carries a Pod's connections to some address of this machine other than loopback.
        address = "0.0.0.0" if isinstance(self._spec.network, Rootless) else self._spec.host_address
        listener = socket.create_server((address, 0))
        if isinstance(self._spec.network, HostBridge):  # the machine's firewall admits Pods to the cluster's ports only
            self._spec.ports["operator-proxy"] = listener.getsockname()[1]
            network.restore_filter(self._spec, str(self._home.path))
        return listener

    async def start(self, port: int) -> None:
        self._incarnations += 1
        self._bytes_taken = 0
        self._name = f"operator-under-test-{self._incarnations}"
        try:
            await self._pods.create(pod_of(self._setup, self._name, self._spec.machine_address, port))
        except ApiError as error:
            raise CheckError(f"cannot create the operator's Pod: {error.message}") from None

    async def stop(self) -> str:
        if not self._name:
            return ""
        ending = self._ending()
        self._output = await self.take_output()
        with contextlib.suppress(ApiError):
            await self._pods.delete(self._name, self._namespace, grace_period_seconds=0)
        await self._until_no_endpoint()
        self._name = ""
        return ending

    async def _until_no_endpoint(self) -> None:
        """Wait until no webhook call can go to the Pod, whose address would soon answer nothing."""
        await self._observer.recorder.catch_up()
        await wait.until_async(lambda: not self._is_endpoint(), _STOP_TIMEOUT, 0.02)

    def _is_endpoint(self) -> bool:
        for ref, version in self._observer.recorder.objects.items():
            if ref.kind != "Endpoints":
                continue
            for subset in version.obj.get("subsets") or ():
                addresses = subset.get("addresses") or ()
                if any(address.get("targetRef", {}).get("name") == self._name for address in addresses):
                    return True
        return False

    def has_exited(self) -> bool:
        return bool(self._ending())

    def _ending(self) -> str:
        """Return how the Pod has ended, or why it cannot start; nothing while it may run."""
        pod = self._observer.recorder.objects.get(Ref("", "Pod", self._namespace, self._name))
        status = (pod.obj.get("status") or {}) if pod else {}
        for container in [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]:
            waiting = container["state"].get("waiting") or {}
            if waiting.get("reason") in _FATAL_WAITING_REASONS:
                return f"could not start ({waiting['reason']}: {waiting.get('message', '')})"
            if (ended := container["state"].get("terminated")) and container["name"] == self._setup.container["name"]:
                return f"exited with code {ended['exitCode']}"
        if pod and status.get("phase") == "Failed":
            return f"failed as Pod {meta.key(pod.obj)} ({status.get('message') or 'an init container failed'})"
        return ""

    def pids(self) -> list[int]:
        return []

    async def take_output(self) -> str:
        output = self._output
        self._output = ""
        with contextlib.suppress(ApiError):  # it has not started
            if self._name:
                path = self._pods.path(self._namespace, self._name, "log")
                params = {"container": self._setup.container["name"]}
                log = (await self._observer.client.request("GET", path, params=params)).content
                output += log[self._bytes_taken :].decode(errors="replace")
                self._bytes_taken = len(log)
        return output
