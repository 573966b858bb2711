"""Object metadata: timestamps, names, owner references, finalizers and conditions. Upstream: ``pkg/apis/meta/v1``.

These are pure functions on plain dicts, shared by the API server, the controllers and the kubelet.
"""

import time
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import Any, TypeVar, cast

from minik8s.apimachinery import v1
from minik8s.util.world import current_world

#: Any API object, as plain JSON, so that a round trip loses no field.
type Object = dict[str, Any]
#: For a parameter that is only read. It also accepts the TypedDicts of :mod:`.v1`.
type ReadOnlyObject = Mapping[str, Any]
#: An object of the kind that a generic class or function is given, as in ``Informer[v1.Pod]``. By default, Object.
ObjectT = TypeVar("ObjectT", bound=ReadOnlyObject, default=Object)

ObjectMeta = v1.ObjectMeta
OwnerReference = v1.OwnerReference

# Upstream leaves out vowels and look-alikes, so that no generated name spells a word.
_SUFFIX_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
_SUFFIX_LENGTH = 5
_MAX_GENERATED_PREFIX = 63 - _SUFFIX_LENGTH

_LAST_SECOND = 253402300799  # the end of the year 9999

FOREGROUND_FINALIZER = "foregroundDeletion"
ORPHAN_FINALIZER = "orphan"


# --- fields -----------------------------------------------------------------------------------------------------


def omit_empty(fields: ObjectT, *keep: str) -> ObjectT:
    """Return a copy without the fields that are zero or empty, as Go's ``omitempty`` does, except those in ``keep``."""
    return cast(ObjectT, {key: value for key, value in fields.items() if value or key in keep})


def pick(fields: ObjectT, *keys: str) -> ObjectT:
    """Return a copy with only these fields, as far as they are present."""
    return cast(ObjectT, {key: fields[key] for key in keys if key in fields})


def omit(fields: ObjectT, *keys: str) -> ObjectT:
    """Return a copy without these fields."""
    return cast(ObjectT, {key: value for key, value in fields.items() if key not in keys})


def copy_fields(target: ObjectT, source: ObjectT, *keys: str) -> None:
    """Give these fields the values that they have in ``source``, and remove those that it lacks."""
    fields = untyped(target)
    for key in keys:
        if key in source:
            fields[key] = source[key]
        else:
            fields.pop(key, None)


def untyped(fields: ReadOnlyObject) -> Object:
    """Return the same dict, for code that changes any kind or computes its keys. mypy does not check those keys."""
    return cast(Object, fields)


# --- time -------------------------------------------------------------------------------------------------------


def now_rfc3339() -> str:
    """Return the current time as a ``metav1.Time``: UTC, whole seconds."""
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(current_world().time()))


def now_micro() -> str:
    """Return the current time as a ``metav1.MicroTime``, with six fractional digits, as used by leases and events."""
    return format_micro(current_world().time())


def utc_text(moment: datetime, timespec: str = "seconds") -> str:
    """Format a UTC datetime as RFC 3339. Unlike ``strftime``, this pads the year to four digits."""
    return moment.replace(tzinfo=None).isoformat(timespec=timespec) + "Z"


def format_time(seconds: float) -> str:
    """Format a Unix time as RFC 3339 in UTC, in whole seconds.

    Clamps to the year 9999, which a huge grace period can exceed.
    """
    return utc_text(datetime.fromtimestamp(int(min(seconds, _LAST_SECOND)), UTC))


def format_micro(seconds: float) -> str:
    return utc_text(datetime.fromtimestamp(seconds, UTC), "microseconds")


def parse_time(text: str) -> float:
    """Parse an RFC 3339 time, with or without a fraction, into seconds since the epoch."""
    return datetime.fromisoformat(text).timestamp()


# --- identity ---------------------------------------------------------------------------------------------------


def new_uid() -> str:
    """Return a random (version 4) UUID."""
    import uuid  # noqa: PLC0415 - most commands never get here

    return str(uuid.UUID(bytes=current_world().urandom(16), version=4))


def random_suffix(length: int = _SUFFIX_LENGTH) -> str:
    # Not from the secrets module, which would load OpenSSL into every process.
    number = int.from_bytes(current_world().urandom(length + 8))
    letters = []
    for _ in range(length):
        number, index = divmod(number, len(_SUFFIX_ALPHABET))
        letters.append(_SUFFIX_ALPHABET[index])
    return "".join(letters)


def generate_name(prefix: str) -> str:
    """Generate a name from ``metadata.generateName``: the prefix, cut to fit a DNS label, and a random suffix."""
    return prefix[:_MAX_GENERATED_PREFIX] + random_suffix()


def key(obj: ReadOnlyObject) -> str:
    """Return an object's key in caches and work queues: ``namespace/name``, or ``name`` if it is cluster-scoped."""
    metadata: ObjectMeta = obj["metadata"]
    namespace = metadata.get("namespace")
    return f"{namespace}/{metadata['name']}" if namespace else metadata["name"]


def split_key(key: str) -> tuple[str, str]:
    namespace, _, name = key.rpartition("/")
    return namespace, name


def name(obj: ReadOnlyObject) -> str:
    metadata: ObjectMeta = obj["metadata"]
    return metadata["name"]


def namespace(obj: ReadOnlyObject) -> str:
    metadata: ObjectMeta = obj["metadata"]
    return metadata.get("namespace") or ""


def uid(obj: ReadOnlyObject) -> str:
    metadata: ObjectMeta = obj["metadata"]
    return metadata.get("uid") or ""


def labels(obj: ReadOnlyObject) -> dict[str, str]:
    metadata: ObjectMeta = obj["metadata"]
    return metadata.get("labels") or {}


def annotations(obj: ReadOnlyObject) -> dict[str, str]:
    metadata: ObjectMeta = obj["metadata"]
    return metadata.get("annotations") or {}


def is_deleting(obj: ReadOnlyObject) -> bool:
    metadata: ObjectMeta = obj["metadata"]
    return bool(metadata.get("deletionTimestamp"))


# --- owners -----------------------------------------------------------------------------------------------------


def owner_references(obj: ReadOnlyObject) -> list[OwnerReference]:
    metadata: ObjectMeta = obj["metadata"]
    return metadata.get("ownerReferences") or []


def controller_of(obj: ReadOnlyObject) -> OwnerReference | None:
    """Return the object's controller owner reference, or None."""
    return next((r for r in owner_references(obj) if r.get("controller")), None)


def is_controlled_by(obj: ReadOnlyObject, owner: ReadOnlyObject) -> bool:
    reference = controller_of(obj)
    return reference is not None and reference["uid"] == owner["metadata"]["uid"]


def controller_reference(owner: ReadOnlyObject) -> OwnerReference:
    """Build the reference that a controller sets on objects it creates. It blocks the owner's foreground deletion."""
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
        "controller": True,
        "blockOwnerDeletion": True,
    }


# --- finalizers -------------------------------------------------------------------------------------------------


def finalizers(obj: ReadOnlyObject) -> list[str]:
    metadata: ObjectMeta = obj["metadata"]
    return metadata.get("finalizers") or []


def has_finalizer(obj: ReadOnlyObject, finalizer: str) -> bool:
    return finalizer in finalizers(obj)


def add_finalizer(obj: Object, finalizer: str) -> bool:
    """Add a finalizer and return whether it was missing."""
    if has_finalizer(obj, finalizer):
        return False
    obj["metadata"].setdefault("finalizers", []).append(finalizer)
    return True


def remove_finalizer(obj: Object, finalizer: str) -> bool:
    """Remove a finalizer and return whether it was present."""
    if not has_finalizer(obj, finalizer):
        return False
    remaining = [f for f in finalizers(obj) if f != finalizer]
    if remaining:
        obj["metadata"]["finalizers"] = remaining
    else:
        del obj["metadata"]["finalizers"]
    return True


# --- conditions -------------------------------------------------------------------------------------------------


def get_condition(obj: ReadOnlyObject, condition_type: str) -> v1.Condition | None:
    conditions: Iterable[v1.Condition] = (obj.get("status") or {}).get("conditions") or ()
    return next((c for c in conditions if c.get("type") == condition_type), None)


def condition_is_true(obj: ReadOnlyObject, condition_type: str) -> bool:
    condition = get_condition(obj, condition_type)
    return condition is not None and condition.get("status") == "True"


def set_condition(
    status: v1.StatusWithConditions | Object, condition: v1.Condition | Object, now: str | None = None
) -> bool:
    """Add or replace a condition in ``status.conditions``. Return whether anything other than a timestamp changed.

    ``lastTransitionTime`` is updated only when the condition's status changes.
    """
    conditions: list[Any] = status.setdefault("conditions", [])
    i = next((i for i, c in enumerate(conditions) if c.get("type") == condition["type"]), None)
    if i is None:
        conditions.append(
            {**condition, "lastTransitionTime": condition.get("lastTransitionTime") or now or now_rfc3339()}
        )
        return True
    old = conditions[i]
    new = condition.copy()
    if old.get("status") == new.get("status"):
        if "lastTransitionTime" in old:
            new["lastTransitionTime"] = old["lastTransitionTime"]
    else:
        new["lastTransitionTime"] = condition.get("lastTransitionTime") or now or now_rfc3339()
    changed = any(old.get(k) != new.get(k) for k in ("status", "reason", "message", "observedGeneration"))
    conditions[i] = new
    return changed


def remove_condition(status: v1.StatusWithConditions | Object, condition_type: str) -> bool:
    conditions = status.get("conditions") or []
    remaining = [c for c in conditions if c.get("type") != condition_type]
    if len(remaining) == len(conditions):
        return False
    status["conditions"] = remaining
    return True
