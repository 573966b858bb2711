"""Three namespaces with three pods each, as upstream's specs for NetworkPolicies have them, and a reader of verdicts.

``x/a`` is 10.244.0.1, ``x/b`` 10.244.0.2 ... ``z/c`` 10.244.2.3. Each serves 80 and 81 by the names ``serve-80`` and ``serve-81``,
but ``z/c``, which has the two names the other way round. All are on the node ``here``.
"""

from ipaddress import IPv4Address
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.proxy.policies.selection import ANYTHING, Allowed, Peers, Pod, PodIndex, PodIsolation, verdicts

NODE = "here"
NAMESPACES = {name: {"ns": name, "kubernetes.io/metadata.name": name} for name in "xyz"}


def pod(namespace: str, name: str, ip: str, **spec: Any) -> Object:
    numbers = (81, 80) if (namespace, name) == ("z", "c") else (80, 81)
    named = [{"name": f"serve-{n}", "containerPort": number} for n, number in zip((80, 81), numbers, strict=True)]
    return {
        "metadata": {"namespace": namespace, "name": name, "labels": {"pod": name}},
        "spec": {"nodeName": NODE, "containers": [{"ports": named}], **spec},
        "status": {"phase": "Running", "podIP": ip},
    }


ADDRESSES = {f"{ns}/{name}": f"10.244.{i}.{j}" for i, ns in enumerate("xyz") for j, name in enumerate("abc", 1)}
PODS = [pod(where[0], where[2], ip) for where, ip in ADDRESSES.items()]


def policy(spec: Object, namespace: str = "x", name: str = "policy") -> Object:
    return {"metadata": {"namespace": namespace, "name": name}, "spec": {"podSelector": {}, **spec}}


def judged(*policies: Object, pods: list[Object] = PODS, node: str = NODE) -> dict[str, PodIsolation]:
    return verdicts_on(node, policies, [read for obj in pods if (read := Pod.read(obj))], NAMESPACES)


def verdicts_on(node: str, policies: list[Object], pods: list[Pod], namespaces: Any) -> dict[str, PodIsolation]:
    return verdicts(policies, [each for each in pods if each.node == node], Peers(PodIndex(pods), namespaces, 4))


def allows(policies: tuple[Allowed, ...] | None, other: str, protocol: str, port: int) -> bool:
    if policies is None:
        return True
    address = int(IPv4Address(other))
    return any(
        (kind == ANYTHING or (kind[0] == protocol and (not kind[1] or any(a <= port <= b for a, b in kind[1]))))
        and any(first <= address <= last for first, last in ranges)
        for allowed in policies
        for kind, ranges in allowed.items()
    )


def passes(found: dict[str, PodIsolation], source: str, target: str, port: int = 80, protocol: str = "tcp") -> bool:
    """Addresses; what is nobody's here is judged by the other side alone."""
    free = PodIsolation(None, None)
    return allows(found.get(source, free).egress, target, protocol, port) and allows(
        found.get(target, free).ingress, source, protocol, port
    )


def reached(found: dict[str, PodIsolation], target: str, port: int = 80, protocol: str = "tcp") -> str:
    """Return the other pods that may connect to this pod, such as ``"xb xc ya"``."""
    callers = [w for w in ADDRESSES if w != target and passes(found, ADDRESSES[w], ADDRESSES[target], port, protocol)]
    return " ".join(who.replace("/", "") for who in callers)
