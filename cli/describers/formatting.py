"""Formats the values that several describers print: selectors, labels, owners and booleans."""

from typing import Any

from minik8s.apimachinery.meta import Object, controller_of

_EXPRESSION_FORMATS = {
    "In": "{key} in ({values})",
    "NotIn": "{key} notin ({values})",
    "Exists": "{key}",
    "DoesNotExist": "!{key}",
}


def selector_text(selector: Object | None) -> str:
    """Format a LabelSelector, such as ``app=web,tier in (a,b)``."""
    if not selector:
        return "<none>"
    parts = [f"{key}={value}" for key, value in sorted((selector.get("matchLabels") or {}).items())]
    for expression in selector.get("matchExpressions") or []:
        values = ",".join(sorted(expression.get("values") or []))
        parts.append(_EXPRESSION_FORMATS[expression["operator"]].format(key=expression["key"], values=values))
    return ",".join(parts) or "<none>"


def labels_text(labels: dict[str, str] | None) -> str:
    return ",".join(f"{k}={v}" for k, v in sorted((labels or {}).items())) or "<none>"


def controller(obj: Object) -> str:
    """Return ``Kind/name`` of the object's controller, or an empty string."""
    owner = controller_of(obj)
    return f"{owner['kind']}/{owner['name']}" if owner else ""


def truth(value: Any) -> str:
    """Format a value as a Go boolean."""
    return "true" if value else "false"
