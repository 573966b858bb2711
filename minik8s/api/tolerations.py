"""Match tolerations against taints. Upstream: ``ToleratesTaint``."""

from collections.abc import Iterable

from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject


def tolerates(toleration: ReadOnlyObject, key: str, value: str, effect: str) -> bool:
    """Report whether a toleration matches a taint. An empty effect or key matches all; the default operator is
    ``Equal``.
    """
    if toleration.get("effect") and toleration["effect"] != effect:
        return False
    if toleration.get("key") and toleration["key"] != key:
        return False
    operator = toleration.get("operator") or "Equal"
    return operator == "Exists" or (operator == "Equal" and (toleration.get("value") or "") == value)


def matching(tolerations: Iterable[ObjectT], taint: ReadOnlyObject) -> list[ObjectT]:
    """Return the tolerations that tolerate a Node's ``taint``."""
    key = taint["key"]
    value = taint.get("value") or ""
    effect = taint["effect"]
    return [toleration for toleration in tolerations if tolerates(toleration, key, value, effect)]
