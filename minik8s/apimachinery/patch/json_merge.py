"""JSON merge patch (RFC 7386): null removes, objects merge, everything else replaces."""

from minik8s.apimachinery.patch import Json
from minik8s.util.formats import jsonvalue
from minik8s.util.preemption import checkpoint


def apply(original: Json, patch: Json) -> Json:
    """Return the patched value. Neither argument is mutated.

    Beyond the RFC, upstream's library also removes the null members of objects in a list, unless the list replaces an
    object.
    """
    checkpoint()
    if isinstance(patch, list) and not isinstance(original, dict):
        return [apply(None, item) for item in patch]
    if not isinstance(patch, dict):
        return patch
    merged = dict(original) if isinstance(original, dict) else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = apply(merged.get(key), value)
    return merged


def diff(original: Json, modified: Json) -> Json:
    """Return the minimal merge patch from ``original`` to ``modified``; {} if they are equal."""
    if not isinstance(original, dict) or not isinstance(modified, dict):
        return modified
    patch: dict[str, Json] = {key: None for key in original if key not in modified}
    for key, value in modified.items():
        if key not in original:
            patch[key] = value
        elif not jsonvalue.equal(original[key], value):
            patch[key] = diff(original[key], value)
    return patch


def three_way(last: Json, modified: Json, live: Json) -> Json:
    """Return the three-way JSON merge patch that ``kubectl apply`` sends for kinds without a schema.

    The patch changes the ``live`` object to match ``modified``, the new configuration. It deletes only the fields
    that are in ``last``, the last applied configuration, and no longer in ``modified``. Lists are replaced whole.
    The result is {} if nothing changes.
    """
    patch: dict[str, Json] = {}
    for key, desired in modified.items():
        current = live.get(key)
        if isinstance(desired, dict) and isinstance(current, dict):
            applied = last.get(key)
            inner = three_way(applied if isinstance(applied, dict) else {}, desired, current)
            if inner:
                patch[key] = inner
        elif not jsonvalue.equal(current, desired):
            patch[key] = desired
    patch.update((key, None) for key in last if key not in modified and key in live)
    return patch
