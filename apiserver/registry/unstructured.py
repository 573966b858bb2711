"""Decodes an object that the server has computed itself: a merged apply, or the result of a webhook or policy.

A request's body loses its unknown fields and nulls when it is decoded. As upstream, a computed custom resource keeps
both until it is stored. So validation refuses its nulls, and admission and ``generation`` see its unknown fields.
"""

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import decode_typed

_HEAD = ("apiVersion", "kind", "metadata")


def decode_unpruned(document: Object, resource: Resource) -> Object:
    """Return a copy of a custom resource in which only metadata is decoded. Raises as ``decode_typed`` does.

    Call ``prune`` before the result is stored.
    """
    assert resource.definition is not None
    head = decode_typed({name: document[name] for name in _HEAD if name in document}, resource).obj
    content: Object = orjson.loads(orjson.dumps({name: value for name, value in document.items() if name not in _HEAD}))
    resource.definition.decode_embedded(content)
    return head | content


def prune(obj: Object, resource: Resource) -> None:
    """Remove from a custom resource, in place, what decoding removes from a request's body."""
    pruned = decode_typed(obj, resource).obj
    obj.clear()
    obj.update(pruned)
