"""Claims to devices (``resource.k8s.io``) and the pods that have them: what controller, scheduler, kubelet and API server agree on."""

from collections.abc import Iterator

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

API_VERSION = "resource.k8s.io/v1"
#: Holds a claim as long as devices are allocated for it.
FINALIZER = "resource.kubernetes.io/delete-protection"
#: On a claim that was made for a pod: which of ``spec.resourceClaims`` it is.
POD_CLAIM = "resource.kubernetes.io/pod-claim-name"

#: A device is known by driver, pool and its own name.
DeviceId = tuple[str, str, str]


class ClaimNotCreated(Exception):
    """Nobody has made the pod's claim yet; the text is upstream's."""


def names(pod: Object) -> Iterator[tuple[str, str, bool]]:
    """Of each entry of ``spec.resourceClaims``: its name, the claim's, and whether that was made for the pod.

    Those that turned out not to be needed are left out. Raises ClaimNotCreated.
    """
    made = {entry["name"]: entry for entry in (pod.get("status") or {}).get("resourceClaimStatuses") or ()}
    for entry in pod["spec"].get("resourceClaims") or ():
        if entry.get("resourceClaimName"):
            yield entry["name"], entry["resourceClaimName"], False
        elif entry["name"] not in made:
            raise ClaimNotCreated(f'pod "{meta.key(pod)}": ResourceClaim not created yet')
        elif found := made[entry["name"]].get("resourceClaimName"):
            yield entry["name"], found, True


def known_names(pod: Object) -> Iterator[str]:
    """The claims that there are names of."""
    made = (entry.get("resourceClaimName") for entry in (pod.get("status") or {}).get("resourceClaimStatuses") or ())
    own = (entry.get("resourceClaimName") for entry in pod["spec"].get("resourceClaims") or ())
    return (name for name in (*own, *made) if name)


def not_for_pod(pod: Object, claim: Object) -> str:
    """Why a claim that was made for a pod is not this one's; empty when it is."""
    if meta.is_controlled_by(claim, pod):
        return ""
    return f"ResourceClaim {meta.key(claim)} was not created for Pod {meta.key(pod)} (Pod is not owner)"


def allocation(claim: Object) -> Object | None:
    found: Object | None = (claim.get("status") or {}).get("allocation")
    return found


def reserved_for(claim: Object) -> list[Object]:
    found: list[Object] = (claim.get("status") or {}).get("reservedFor") or []
    return found


def is_reserved_for(pod: Object, claim: Object) -> bool:
    return any(consumer["uid"] == meta.uid(pod) for consumer in reserved_for(claim))


def consumer(pod: Object) -> Object:
    """An entry of ``reservedFor``."""
    return {"resource": "pods", "name": meta.name(pod), "uid": meta.uid(pod)}


def results(found: Object | None) -> list[Object]:
    """The devices of an allocation."""
    devices: list[Object] = ((found or {}).get("devices") or {}).get("results") or []
    return devices


def is_selected(selector: Object | None, identity: DeviceId) -> bool:
    """Whether the DeviceTaintRule with this ``deviceSelector`` is about the device."""
    wanted = ((selector or {}).get(name) for name in ("driver", "pool", "device"))
    return all(value in (None, own) for value, own in zip(wanted, identity, strict=True))
