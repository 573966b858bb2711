"""Finds the workloads that still run the old image of a name that was loaded or built, and restarts them."""

import sys
from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple, override

from minik8s.api import hollow
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cli.util.errors import CliError, Failures
from minik8s.images import references
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.rest import ApiError, Client, ResourceClient
from minik8s.util import wait

#: The digests of the current image, by full name.
type Digests = Mapping[str, Collection[str]]

_RESTARTABLE = ("Deployment", "StatefulSet", "DaemonSet")
_ACTIVE = "status.phase!=Succeeded,status.phase!=Failed"
_RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"
#: The reasons of a waiting container that no waiting cures.
_STUCK = ("CrashLoopBackOff", "ImagePullBackOff", "ErrImageNeverPull", "CreateContainerError", "RunContainerError")
_ROLLOUT_SECONDS = 600.0  # a Deployment's default progress deadline
_POLL_SECONDS = 0.1


class Workload(NamedTuple):
    """A pod's topmost controller of the built-in kinds, or a pod without a controller."""

    namespace: str
    kind: str
    name: str

    @override
    def __str__(self) -> str:
        return f"{self.kind.lower()}/{self.name} in namespace {self.namespace}"


def _full_name(image: str) -> str:
    """Return an image's name with its registry and tag; empty if it is invalid, which the API server allows."""
    return str(references.try_parse(image) or "")


def old_images(pod: Object, current: Digests) -> list[str]:
    """Return the images, as the pod names them, of which its containers have another than the current one."""
    if pod["metadata"].get("deletionTimestamp"):
        return []
    containers = [*(pod["spec"].get("initContainers") or ()), *pod["spec"]["containers"]]
    image_ids = {status["name"]: status.get("imageID", "") for status in _statuses(pod)}
    return [
        container["image"]
        for container in containers
        if (digests := current.get(_full_name(container["image"])))
        and (image_id := image_ids.get(container["name"]))
        and not image_id.endswith(tuple(digest.removeprefix("sha256:") for digest in digests))
    ]


def _statuses(pod: Object) -> list[Object]:
    status = pod.get("status") or {}
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


async def settle(kubeconfig: Path, current: Digests, *, restart: bool) -> int:
    """Name the outdated workloads, after restarting those that can be if asked to. Return an exit code."""
    failures = Failures()
    async with Client(Config.load(str(kubeconfig)), user_agent="mk8s-image", blocking=True) as client:
        outdated = await _find(client, current)
        if restart and not outdated:
            print("no workload runs an old image, so none was restarted")
        elif restart:
            await _roll_out(client, [workload for workload in outdated if workload.kind in _RESTARTABLE], failures)
            outdated = await _find(client, current)
    for workload, image in outdated.items():
        remedy = "" if restart else ": add --restart to roll it out"
        if workload.kind not in _RESTARTABLE:
            remedy = ": only a new pod gets the new one"
        print(f"{workload} still runs the old {image}{remedy}", file=sys.stderr)
    return failures.report()


async def _find(client: Client, current: Digests) -> dict[Workload, str]:
    """Return the outdated workloads of all namespaces, each with one of its old images."""
    pods = (await client.resource("v1", "pods").list(field_selector=_ACTIVE))["items"]
    pods = [pod for pod in pods if old_images(pod, current)]
    if not pods:
        return {}
    nodes = await client.resource("v1", "nodes", metadata_only=True).list(label_selector=hollow.LABEL)
    hollow_nodes = {meta.name(node) for node in nodes["items"]}  # they run no image
    outdated = {}
    owners: dict[Workload, Workload] = {}
    for pod in pods:
        if pod["spec"].get("nodeName") not in hollow_nodes:
            controller = _controller(pod, "Pod")
            if controller not in owners:
                owners[controller] = await _deployment_or_itself(client, controller)
            outdated[owners[controller]] = old_images(pod, current)[0]
    return dict(sorted(outdated.items()))


def _controller(obj: Object, kind: str) -> Workload:
    """Return an object's controller if that is of a built-in workload kind, or else the object."""
    owner = meta.controller_of(obj)
    if owner and owner["apiVersion"] in ("apps/v1", "batch/v1"):
        return Workload(meta.namespace(obj), owner["kind"], owner["name"])
    return Workload(meta.namespace(obj), kind, meta.name(obj))


async def _deployment_or_itself(client: Client, workload: Workload) -> Workload:
    if workload.kind != "ReplicaSet":
        return workload
    try:
        return _controller(await _api(client, workload).get(workload.name, workload.namespace), workload.kind)
    except ApiError as error:
        if not error.not_found:
            raise
    return workload


def _api(client: Client, workload: Workload) -> ResourceClient[Object]:
    return client.resource("apps/v1", f"{workload.kind.lower()}s")


async def _roll_out(client: Client, workloads: list[Workload], failures: Failures) -> None:
    """Restart all workloads, and then wait for each."""
    now = datetime.now(UTC).isoformat().replace("+00:00", "Z")  # with a fraction, since builds may share a second
    restarted = []
    for workload in workloads:
        try:
            await _restart(client, workload, now)
            restarted.append(workload)
        except (ApiError, CliError) as error:
            failures.add(CliError(f"cannot restart {workload}: {error}"))
    for workload in restarted:
        try:
            await _await_rollout(client, workload, now)
            print(f"{workload} runs the new image", flush=True)
        except (ApiError, CliError) as error:
            why = f"mk8s why {workload.kind.lower()}/{workload.name} --namespace {workload.namespace}"
            failures.add(CliError(f"{workload} has not rolled out: {error}; see: {why}"))


async def _restart(client: Client, workload: Workload, now: str) -> None:
    spec = (await _api(client, workload).get(workload.name, workload.namespace))["spec"]
    if spec.get("paused"):
        target = f"deployment/{workload.name} --namespace {workload.namespace}"
        raise CliError(f"it is paused; resume it with mk8s rollout resume {target}")
    if (spec.get("updateStrategy") or {}).get("type") == "OnDelete":
        raise CliError("its update strategy is OnDelete; delete its pods")
    patch = {"spec": {"template": {"metadata": {"annotations": {_RESTARTED_AT: now}}}}}
    await _api(client, workload).patch(workload.name, patch, workload.namespace, field_manager="kubectl-rollout")
    print(f"restarting {workload}", flush=True)


async def _await_rollout(client: Client, workload: Workload, restarted_at: str) -> None:
    """Wait until a rollout is complete. Raises CliError if it is late, or one of its new pods is stuck."""
    from minik8s.cli.cmd import rollout  # noqa: PLC0415

    for _ in wait.attempts(_ROLLOUT_SECONDS, _POLL_SECONDS):
        obj = await _api(client, workload).get(workload.name, workload.namespace)
        if rollout.progress(obj)[1]:
            return
        labels = ",".join(f"{key}={value}" for key, value in meta.labels(obj["spec"]["template"]).items())
        for pod in (await client.resource("v1", "pods").list(workload.namespace, label_selector=labels))["items"]:
            reasons = [(status.get("state") or {}).get("waiting", {}).get("reason") for status in _statuses(pod)]
            stuck = [reason for reason in reasons if reason in _STUCK]
            if stuck and meta.annotations(pod).get(_RESTARTED_AT) == restarted_at:
                raise CliError(f"pod {meta.name(pod)} is in {stuck[0]}")
    raise CliError(f"it took more than {_ROLLOUT_SECONDS:g} s")
