"""Tolerations and taints: whether a pod bears what is wrong with a node (upstream's ``ToleratesTaint``)."""

from collections.abc import Iterable

from minik8s.apimachinery.meta import Object


def tolerates(toleration: Object, key: str, value: str, effect: str) -> bool:
    """An empty effect or key in the toleration stands for every one; no operator means ``Equal``."""
    if toleration.get("effect") and toleration["effect"] != effect:
        return False
    if toleration.get("key") and toleration["key"] != key:
        return False
    operator = toleration.get("operator") or "Equal"
    return operator == "Exists" or (operator == "Equal" and (toleration.get("value") or "") == value)


def matching(tolerations: Iterable[Object], taint: Object) -> list[Object]:
    """Those that tolerate ``taint``, as it stands in a Node's spec."""
    key, value, effect = taint["key"], taint.get("value") or "", taint["effect"]
    return [toleration for toleration in tolerations if tolerates(toleration, key, value, effect)]
