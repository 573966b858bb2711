"""An informer transform that stores the equal parts of similar objects only once.

The replicas of a workload differ in a few names, addresses and times. As Python dicts each takes 10 to 20 KB, most of
it the same. Nothing is lost, so a controller may write back what it has read.
"""

import asyncio
from typing import Any

from minik8s.apimachinery.meta import Object

#: The kinds of which a large cluster has thousands.
_KINDS = ("Pod", "Node")
#: How many objects ("models") are kept for comparison, and for how many seconds.
_MAX_MODELS = 512
_MODEL_TTL = 60.0
_CONTAINERS = (dict, list)


class Deduplicator:
    """An informer transform that saves memory: it drops ``managedFields``, and shares equal sub-objects between similar
    pods or Nodes.

    Call it on the event loop. The result must not be modified, which holds for all cached objects.
    """

    def __init__(self) -> None:
        #: The latest object of each family, which is a workload and a phase; least recently used first.
        self._models: dict[tuple[str, str | None], Object] = {}

    def __call__(self, obj: Object) -> Object:
        """Return the object, changed in place."""
        metadata = obj["metadata"]
        kind = obj.get("kind")
        models = self._models
        metadata.pop("managedFields", None)
        if kind not in _KINDS:
            return obj
        if not models:
            asyncio.get_running_loop().call_later(_MODEL_TTL, models.clear)
        phase = (obj.get("status") or {}).get("phase")
        family = (metadata.get("generateName") or kind, phase)
        # The first object of a family is compared with the latest of any other.
        model = models.pop(family, None) or next(reversed(models.values()), None)
        if model is not None:
            share_equal_parts(obj, model)
        models[family] = obj
        if len(models) > _MAX_MODELS:
            del models[next(iter(models))]
        return obj


def share_equal_parts(new: Any, model: Any) -> None:
    """Replace each value in the dict or list ``new`` by the one in the same place of ``model``, if they are equal.

    Only for pods and Nodes: their schemas allow no field to hold both ``1`` and ``true``, which ``==`` would confuse.
    """
    if type(new) is dict:
        for key, value in new.items():
            other = model.get(key)
            if value == other:
                if type(value) is type(other):
                    new[key] = other
            elif type(value) in _CONTAINERS and type(value) is type(other):
                share_equal_parts(value, other)
        return
    for index, (value, other) in enumerate(zip(new, model, strict=False)):
        if type(value) is type(other):
            if value == other:
                new[index] = other
            elif type(value) in _CONTAINERS:
                share_equal_parts(value, other)
