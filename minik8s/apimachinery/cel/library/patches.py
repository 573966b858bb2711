"""Additional CEL functions for expressions that build a JSON patch."""

from minik8s.apimachinery.cel.errors import Budget
from minik8s.apimachinery.cel.functions import Library

patches = Library()


@patches("jsonpatch.escapeKey(string) -> string", metered=True)
def escape_key(budget: Budget, key: str) -> str:
    """Escape a key such as ``example.com/mode`` for use in a JSON pointer."""
    budget.spend_scan(len(key))
    return key.replace("~", "~0").replace("/", "~1")
