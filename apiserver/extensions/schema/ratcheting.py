"""Correlates the values of an updated object with their old values, by field name or list keys, for validation
ratcheting.
"""

from collections.abc import Hashable
from typing import Any

from minik8s.apiserver.extensions.schema.node import FREE, Node
from minik8s.util.formats import jsonvalue
from minik8s.util.preemption import checkpoint


class CorrelatedObject:
    """A new value paired with its old value and their schema. Upstream: ``CorrelatedObject``."""

    __slots__ = ("_children", "_keyed", "_node", "_same", "new", "old")

    def __init__(self, node: Node, new: Any, old: Any) -> None:
        self._node = node
        self.new = new
        self.old = old
        self._same: bool | None = None
        self._children: dict[str | int, CorrelatedObject | None] = {}
        self._keyed: dict[Hashable, Any] | None = None

    @classmethod
    def of_resource(cls, node: Node, new: Any, old: Any) -> CorrelatedObject:
        """Correlate a whole object with its old version. Its ``apiVersion`` and ``kind`` always count as changed."""
        root = cls(node, new, old)
        root._children = {"apiVersion": None, "kind": None}
        return root

    def field(self, name: str, new: Any) -> CorrelatedObject | None:
        """Pair the new value of field ``name`` with its old value. Return None if the field is new or has no schema."""
        if name not in self._children:
            child = self._node.fields.get(name, self._node.extra)
            is_correlated = child is not FREE and isinstance(self.old, dict) and name in self.old
            if is_correlated and child is not None:
                self._children[name] = CorrelatedObject(child, new, self.old[name])
            else:
                self._children[name] = None
        return self._children[name]

    def item(self, index: int, new: Any) -> CorrelatedObject | None:
        """Pair a list item with the old item that has the same keys. Return None if there is none, or if the list is
        not of ``x-kubernetes-list-type: map`` and so has no keys.
        """
        if self._node.list_type != "map":
            return None
        if index not in self._children:
            old = self._find_old_item(new) if isinstance(self.old, list) else None
            child = self._node.items
            self._children[index] = CorrelatedObject(child, new, old) if old is not None and child is not None else None
        return self._children[index]

    def _find_old_item(self, new: Any) -> Any:
        if self._keyed is None:
            self._keyed = {}
            for item in self.old:
                self._keyed.setdefault(_identity(item, self._node.list_keys), item)
        identity = _identity(new, self._node.list_keys)
        return self._keyed.get(identity) if identity else None

    def same(self, new: Any) -> bool:
        """Return whether the value is unchanged. Fields without a schema count as changed."""
        if self._same is None:
            self._same = self._compare(new, self.old)
        return self._same

    def _compare(self, new: Any, old: Any) -> bool:
        checkpoint()
        if isinstance(new, dict) and isinstance(old, dict):
            children = ((self.field(name, item), item) for name, item in new.items())
        elif isinstance(new, list) and isinstance(old, list) and self._node.list_type == "map":
            children = ((self.item(i, item), item) for i, item in enumerate(new))
        else:
            return jsonvalue.equal(new, old)
        return len(new) == len(old) and all(child is not None and child.same(item) for child, item in children)


def _identity(item: Any, keys: tuple[str, ...]) -> Hashable:
    """Return what identifies a list item, or None if one of its keys is missing or not a scalar."""
    values = [item.get(key) for key in keys] if isinstance(item, dict) else [None]
    return None if any(value is None or isinstance(value, dict | list) for value in values) else jsonvalue.key(values)
