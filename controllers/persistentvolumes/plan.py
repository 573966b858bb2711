"""Computes the next binding step for a claim or a volume, as pure functions. Upstream: ``syncClaim`` and
``syncVolume``.
"""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from minik8s.api import volumes
from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object

#: On a volume: its size before an expansion that the node has not finished.
_PRE_RESIZE_CAPACITY = "volume.alpha.kubernetes.io/pre-resize-capacity"


class Event(NamedTuple):
    type: str
    reason: str
    message: str


@dataclass(frozen=True)
class Phase:
    """A binding step that sets the phase of the claim or volume to ``name``. ``event`` is recorded on every sync or, if
    ``once`` is set, only when the phase changes.
    """

    name: str
    event: Event | None = None
    once: bool = False


@dataclass(frozen=True)
class Bind:
    """Step: bind the claim to this volume, writing whichever references are missing."""

    volume: Object


@dataclass(frozen=True)
class Provision:
    """Step: request dynamic provisioning of a volume for the claim."""


@dataclass(frozen=True)
class Reclaim:
    """Step: apply the volume's reclaim policy, because its claim was deleted."""


@dataclass(frozen=True)
class Unbind:
    """Step: clear the volume's ``claimRef``, because its claim is bound to another volume."""


@dataclass(frozen=True)
class Finish:
    """Step: complete a binding that the volume records but the claim does not yet."""


@dataclass(frozen=True)
class Mismatch:
    """Step: record an event on both objects, because the volume is reserved for an incompatible claim."""

    volume_event: Event
    claim_event: Event


type ClaimStep = Phase | Bind | Provision
type VolumeStep = Phase | Reclaim | Unbind | Finish | Mismatch

_NOTHING_TO_BIND = Event(
    "Normal", "FailedBinding", "no persistent volumes available for this claim and no storage class is set"
)


def claim_step(
    claim: Object,
    all_volumes: Iterable[Object],
    get: Callable[[str], Object | None],
    *,
    delayed: bool,
    pods: Sequence[str],
) -> ClaimStep:
    """Return the next step for a claim.

    ``all_volumes`` include all that it could bind to, and ``get`` finds any by name. ``delayed`` means that the
    class is WaitForFirstConsumer. ``pods`` names the unscheduled pods that use the claim.
    """
    if volumes.BIND_COMPLETED in meta.annotations(claim):
        return _bound_claim_step(claim, get)
    if claim["spec"].get("volumeName"):
        return _prebound_claim_step(claim, get(claim["spec"]["volumeName"]))
    match = _best_match(claim, all_volumes, delayed=delayed)
    if match is not None:
        return Bind(match)
    if delayed and volumes.SELECTED_NODE not in meta.annotations(claim):
        return Phase("Pending", _waiting_event(pods))
    if volumes.class_of(claim):
        return Provision()
    return Phase("Pending", _NOTHING_TO_BIND)


def _best_match(claim: Object, all_volumes: Iterable[Object], *, delayed: bool) -> Object | None:
    """Return the best match among the volumes with the fewest access modes, which spares the more versatile ones."""
    by_mode_count: dict[int, list[Object]] = {}
    for volume in all_volumes:
        by_mode_count.setdefault(len(set(volume["spec"].get("accessModes") or ())), []).append(volume)
    for count in sorted(by_mode_count):
        if (match := volumes.find_matching_volume(claim, by_mode_count[count], delayed=delayed)) is not None:
            return match
    return None


def _waiting_event(pods: Sequence[str]) -> Event:
    if not pods:
        return Event("Normal", "WaitForFirstConsumer", "waiting for first consumer to be created before binding")
    consumers = f"pod {pods[0]}" if len(pods) == 1 else f"pods {','.join(pods)}"
    return Event("Normal", "WaitForPodScheduled", f"waiting for {consumers} to be scheduled")


def _prebound_claim_step(claim: Object, volume: Object | None) -> ClaimStep:
    """Return the step for a claim that sets ``volumeName``: it binds to that volume or stays pending."""
    if volume is None:
        return Phase("Pending")
    if volumes.is_bound_to(volume, claim):
        return Bind(volume)
    name = quote(meta.name(volume))
    if volume["spec"].get("claimRef") is not None:
        return Phase("Pending", Event("Warning", "FailedBinding", f"volume {name} already bound to a different claim."))
    problem = mismatch(volume, claim)
    if problem:
        return Phase(
            "Pending", Event("Warning", "VolumeMismatch", f"Cannot bind to requested volume {name}: {problem}")
        )
    return Bind(volume)


def mismatch(volume: Object, claim: Object) -> str:
    """Return why the volume does not satisfy the claim, or an empty string if it does."""
    if meta.is_deleting(volume):
        return f"the volume is marked for deletion {quote(meta.name(volume))}"
    if volumes.size_of(volume["spec"]) < volumes.size_of(claim["spec"]):
        return "requested PV is too small"
    if volumes.class_of(volume) != volumes.class_of(claim):
        return "storageClassName does not match"
    if not volumes.same_attributes_class(claim, volume):
        return "volumeAttributesClassName does not match"
    if not volumes.same_mode(claim, volume):
        return "incompatible volumeMode"
    if not volumes.has_access_modes(claim, volume):
        return "incompatible accessMode"
    return ""


def _bound_claim_step(claim: Object, get: Callable[[str], Object | None]) -> ClaimStep:
    """Return the step for a claim that was bound before: it stays bound, or is Lost."""
    name = claim["spec"].get("volumeName")
    if not name:
        return _lost("ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!")
    volume = get(name)
    if volume is None:
        return _lost("ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!")
    reference = volume["spec"].get("claimRef")
    if reference is not None and reference.get("uid") != meta.uid(claim):
        return _lost("ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly")
    return Bind(volume)


def _lost(reason: str, message: str) -> Phase:
    return Phase("Lost", Event("Warning", reason, message), once=True)


def volume_step(volume: Object, claim: Object | None) -> VolumeStep:
    """Return the next step for a volume. ``claim`` is the claim named in its ``claimRef``, or None if that does not
    exist.
    """
    reference = volume["spec"].get("claimRef")
    if not reference or not reference.get("uid"):
        return Phase("Available")
    if not reference.get("name"):
        # Such a claim cannot be looked up, so nothing shows that the data may be reclaimed.
        return Phase((volume.get("status") or {}).get("phase") or "Pending")
    if claim is None or meta.uid(claim) != reference["uid"]:
        return Reclaim()
    wanted = claim["spec"].get("volumeName")
    if wanted == meta.name(volume):
        return Phase("Bound")
    if wanted:
        was_provisioned = volumes.PROVISIONED_BY in meta.annotations(volume)
        deletes = volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
        return Reclaim() if was_provisioned and deletes else Unbind()
    if volumes.same_mode(claim, volume):
        return Finish()
    cause = "due to incompatible volumeMode."
    return Mismatch(
        Event(
            "Warning",
            "VolumeMismatch",
            f"Cannot bind PersistentVolume to requested PersistentVolumeClaim {quote(meta.name(claim))} {cause}",
        ),
        Event(
            "Warning",
            "VolumeMismatch",
            f"Cannot bind PersistentVolume {quote(meta.name(volume))} to requested PersistentVolumeClaim {cause}",
        ),
    )


def unbound(volume: Object) -> Object:
    """Return a copy of the volume that is no longer bound. If a controller set its ``claimRef``, the reference is
    removed. If a user set it, only its uid is removed, so the volume stays reserved for that claim name.
    """
    annotations = dict(meta.annotations(volume))
    spec = dict(volume["spec"])
    if annotations.pop(volumes.BOUND_BY_CONTROLLER, None) is not None:
        del spec["claimRef"]
    else:
        spec["claimRef"] = {k: v for k, v in spec["claimRef"].items() if k != "uid"}
    return {**volume, "metadata": {**volume["metadata"], "annotations": annotations}, "spec": spec}


def claim_bound(claim: Object, volume: Object) -> Object:
    """Return the claim with ``volumeName`` and the binding annotations set; the same object if nothing changes."""
    annotations = {volumes.BIND_COMPLETED: "yes", **meta.annotations(claim)}
    spec = claim["spec"]
    if spec.get("volumeName") != meta.name(volume):
        annotations = {volumes.BOUND_BY_CONTROLLER: "yes", **annotations}
        spec = {**spec, "volumeName": meta.name(volume)}
    elif volumes.BIND_COMPLETED in meta.annotations(claim):
        return claim
    return {**claim, "metadata": {**claim["metadata"], "annotations": annotations}, "spec": spec}


def claim_status(claim: Object, phase: str, volume: Object | None) -> Object:
    """Return the claim's status for this phase. A bound claim's capacity is kept, since it may be expanding."""
    volume_fields = ("accessModes", "capacity", "currentVolumeAttributesClassName")
    status = {k: v for k, v in (claim.get("status") or {}).items() if volume or k not in volume_fields}
    if volume is not None:
        status["accessModes"] = volume["spec"].get("accessModes") or []
        if status.get("phase") != phase:
            status["capacity"] = _usable_capacity(volume)
        # Only at binding: afterwards the driver's resizer reports the class.
        if status.get("phase") == "Pending" and (attributes := volume["spec"].get("volumeAttributesClassName")):
            status["currentVolumeAttributesClassName"] = attributes
    return {**status, "phase": phase}


def _usable_capacity(volume: Object) -> Object:
    """Return the volume's capacity, or its earlier one if its file system has yet to be expanded."""
    capacity: Object = volume["spec"]["capacity"]
    if _PRE_RESIZE_CAPACITY in meta.annotations(volume):
        with suppress(ValueError):
            return {"storage": str(quantity.parse(meta.annotations(volume)[_PRE_RESIZE_CAPACITY]))}
    return capacity
