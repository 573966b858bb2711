"""What expressions that make a JSON patch may call besides all others."""

from minik8s.apimachinery.cel.errors import Budget
from minik8s.apimachinery.cel.functions import Library

patches = Library()


@patches("jsonpatch.escapeKey(string) -> string", paid=True)
def escape_key(budget: Budget, key: str) -> str:
    """``example.com/mode`` as a step of a path."""
    budget.walk(len(key))
    return key.replace("~", "~0").replace("/", "~1")
