"""Selects the pod and container for ``logs``, ``exec``, ``attach``, ``cp``, ``port-forward`` and ``debug``."""

import sys
from typing import Any

from minik8s.api.pod import TERMINAL_PHASES
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector, from_set
from minik8s.cli.flaggroups import PodRunningTimeoutFlags
from minik8s.cli.resource.builder import Info, parse_names
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, with_timeout


async def pod_of(session: Session, word: str, *, refusal: str = "cannot attach to") -> Object:
    """Resolve ``NAME``, ``pod/NAME`` or ``deployment/NAME`` to one pod, preferring the oldest ready one.

    If there is none yet, wait for up to ``--pod-running-timeout``.
    """
    pods = await pods_of(session, word, refusal=refusal)
    timeout = session.options.pod_running_timeout if isinstance(session.options, PodRunningTimeoutFlags) else 0
    if not pods and not timeout:
        raise CliError(f"no pods found for {word}")
    if not pods:
        try:
            pods = await with_timeout(session, timeout, _wait_for_pods, word, refusal)
        except TimeoutError:
            raise CliError("timed out waiting for the condition") from None
    return min(pods, key=order)


async def _wait_for_pods(session: Session, word: str, refusal: str) -> list[Object]:
    while not (pods := await pods_of(session, word, refusal=refusal)):
        await session.client.sleep(0.2)
    return pods


async def pods_of(session: Session, word: str, *, refusal: str) -> list[Object]:
    """Return the named pod, or all pods that the named Deployment, Service or similar object selects.

    For an object without a selector, raise CliError with a message that starts with ``refusal``.
    """
    client = session.client.resource("v1", "pods")
    if "/" not in word:
        return [await client.get(word, session.namespace)]
    _, [item] = await parse_names(session, [word])
    item.object = await item.resource.at(session.client).get(item.name, item.namespace)
    if item.resource.kind == "Pod":
        return [item.obj]
    query = _selector(item, refusal)
    return (await client.list(session.namespace, label_selector=query))["items"] if query else []


def _selector(item: Info, refusal: str) -> str:
    selector = (item.obj.get("spec") or {}).get("selector")
    if not isinstance(selector, dict):
        go_type = f"*{item.resource.version}.{item.resource.kind}"
        raise CliError(f"{refusal} {go_type}: selector for {go_type} not implemented")
    is_label_set = item.resource.kind in ("Service", "ReplicationController")
    return str(from_set(selector) if is_label_set else from_label_selector(selector))


def order(pod: Object) -> tuple[bool, str]:
    """Return a sort key that puts ready pods first, then older ones."""
    conditions = (pod.get("status") or {}).get("conditions") or []
    ready = any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
    return (not ready, pod["metadata"]["creationTimestamp"])


def containers_of(pod: Object) -> dict[str, str]:
    """Return the pod's container names in kubectl's order, each mapped to the suffix that marks its type in messages.

    The suffix is `` (init)``, `` (ephem)``, or empty for a regular container.
    """
    spec: dict[str, Any] = pod["spec"]
    kinds = (("containers", ""), ("initContainers", " (init)"), ("ephemeralContainers", " (ephem)"))
    return {container["name"]: suffix for field, suffix in kinds for container in spec.get(field) or []}


def check_container(pod: Object, container: str, prefix: str = "") -> None:
    """Raise CliError, starting with ``prefix``, if a container is named that the pod does not have."""
    suffixes = containers_of(pod)
    if container and container not in suffixes:
        names = ", ".join(name + suffix for name, suffix in suffixes.items())
        raise CliError(f"{prefix}container {container} is not valid for pod {pod['metadata']['name']} out of: {names}")


def check_not_completed(pod: Object, action: str) -> None:
    phase = (pod.get("status") or {}).get("phase")
    if phase in TERMINAL_PHASES:
        raise CliError(f"cannot {action} a container in a completed pod; current phase is {phase}")


def default_container(pod: Object, *, quiet: bool = False) -> str:
    """Return the container in the default-container annotation, else the first. Print a notice if there are several."""
    suffixes = containers_of(pod)
    annotated = (pod["metadata"].get("annotations") or {}).get("kubectl.kubernetes.io/default-container")
    if annotated in suffixes:
        return str(annotated)
    first = next(iter(suffixes))
    if len(suffixes) > 1 and not quiet:
        listed = ", ".join(name + suffix for name, suffix in suffixes.items())
        print(f'Defaulted container "{first}" out of: {listed}', file=sys.stderr)
    return first
