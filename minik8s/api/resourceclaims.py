"""ResourceClaim helpers shared by the controller, scheduler, kubelet and API server (``resource.k8s.io``)."""

from collections.abc import Iterator

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object, ReadOnlyObject

API_VERSION = "resource.k8s.io/v1"
#: Protects a claim from deletion while devices are allocated to it.
FINALIZER = "resource.kubernetes.io/delete-protection"
#: The annotation on a generated claim that names its entry in the pod's ``spec.resourceClaims``.
POD_CLAIM = "resource.kubernetes.io/pod-claim-name"

#: Identifies a device by driver, pool and name.
type DeviceId = tuple[str, str, str]


class ClaimNotCreated(Exception):
    """The pod's ResourceClaim has not been created yet. The message is upstream's."""


def names(pod: ReadOnlyObject) -> Iterator[tuple[str, str, bool]]:
    """Yield (entry name, ResourceClaim name, whether the claim was generated from a template) for each entry of a pod's
    ``spec.resourceClaims``.

    An entry is skipped if the pod's status says that it needs no claim. Raises ClaimNotCreated if the status does
    not list a template's entry yet.
    """
    statuses = {entry["name"]: entry for entry in (pod.get("status") or {}).get("resourceClaimStatuses") or ()}
    for entry in pod["spec"].get("resourceClaims") or ():
        if entry.get("resourceClaimName"):
            yield entry["name"], entry["resourceClaimName"], False
        elif entry["name"] not in statuses:
            raise ClaimNotCreated(f'pod "{meta.key(pod)}": ResourceClaim not created yet')
        elif generated_name := statuses[entry["name"]].get("resourceClaimName"):
            yield entry["name"], generated_name, True


def known_names(pod: ReadOnlyObject) -> Iterator[str]:
    """Yield the names of the pod's ResourceClaims, skipping those not generated yet."""
    generated = (
        entry.get("resourceClaimName") for entry in (pod.get("status") or {}).get("resourceClaimStatuses") or ()
    )
    named = (entry.get("resourceClaimName") for entry in pod["spec"].get("resourceClaims") or ())
    return (name for name in (*named, *generated) if name)


def not_for_pod(pod: ReadOnlyObject, claim: Object) -> str:
    """Return an error message if the pod does not own this generated claim, else ""."""
    if meta.is_controlled_by(claim, pod):
        return ""
    return f"ResourceClaim {meta.key(claim)} was not created for Pod {meta.key(pod)} (Pod is not owner)"


def allocation(claim: Object) -> Object | None:
    allocated: Object | None = (claim.get("status") or {}).get("allocation")
    return allocated


def reserved_for(claim: Object) -> list[Object]:
    """Return the consumers for which the claim is reserved."""
    consumers: list[Object] = (claim.get("status") or {}).get("reservedFor") or []
    return consumers


def is_reserved_for(pod: ReadOnlyObject, claim: Object) -> bool:
    return any(consumer["uid"] == meta.uid(pod) for consumer in reserved_for(claim))


def consumer(pod: ReadOnlyObject) -> Object:
    """Build the ``status.reservedFor`` entry for a pod."""
    return {"resource": "pods", "name": meta.name(pod), "uid": meta.uid(pod)}


def results(allocated: Object | None) -> list[Object]:
    """Return ``devices.results``, the list of allocated devices, from a claim's ``status.allocation``. It is empty if
    the allocation is None.
    """
    devices: list[Object] = ((allocated or {}).get("devices") or {}).get("results") or []
    return devices


def is_selected(selector: Object | None, identity: DeviceId) -> bool:
    """Report whether a DeviceTaintRule's ``deviceSelector`` matches the device."""
    wanted = ((selector or {}).get(name) for name in ("driver", "pool", "device"))
    return all(value in (None, actual) for value, actual in zip(wanted, identity, strict=True))
