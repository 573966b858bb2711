"""The facts about claims and volumes, and about claims for devices."""

from collections.abc import Iterator
from typing import override

from minik8s.apimachinery import meta, quantity, selectors
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import podspec
from minik8s.diagnosis.facts.graph import Edge, Link, Relation, Vertex
from minik8s.diagnosis.model import Ref
from minik8s.diagnosis.reader import last_event


class Claim(Vertex):
    """A PersistentVolumeClaim."""

    kinds = "PersistentVolumeClaim"
    checked = "the binding and size of claims"

    @property
    def phase(self) -> str:
        """``Pending``, ``Bound`` or ``Lost``."""
        return self.status.get("phase", "Pending")

    @property
    def class_name(self) -> str:
        """The name of its class, or an empty string."""
        return self.spec.get("storageClassName") or ""

    @property
    def storage_class(self) -> Object:
        """Its class; empty if that is missing or unreadable."""
        return next((each for each in self.facts.all("StorageClass") if meta.name(each) == self.class_name), {})

    @property
    def users(self) -> list[Object]:
        """The pods that mount it."""
        return [pod for pod in self.facts.all("Pod", self.namespace) if self.ref in podspec.claims(pod)]

    @property
    def event(self) -> Object:
        """Its last Warning, or else its last event."""
        events = self.facts.events(self.obj)
        return last_event(events) or (events[-1] if events else {})

    @property
    def is_too_small(self) -> bool:
        """Whether it is bound, and asks for more than its volume has."""
        wanted = self.spec["resources"]["requests"]["storage"]
        size = (self.status.get("capacity") or {}).get("storage", wanted)
        return self.phase == "Bound" and quantity.compare(wanted, size) > 0

    @property
    def needs_volume(self) -> bool:
        """Whether it is Pending, and may take any volume."""
        return self.phase == "Pending" and not self.spec.get("volumeName")

    @property
    def is_static(self) -> bool:
        """Whether it is known that nothing provisions a volume for it."""
        if self.storage_class:
            return bool(self.storage_class["provisioner"] == "kubernetes.io/no-provisioner")
        classes = [volume["spec"].get("storageClassName") for volume in self.facts.all("PersistentVolume")]
        return not self.class_name or (self.facts.items("StorageClass") is not None and self.class_name in classes)

    @property
    def waits_for_pod(self) -> bool:
        """Whether it is bound only once a pod that uses it is scheduled, and nothing else is in the way."""
        if not self.storage_class:
            return self.event.get("reason") == "WaitForFirstConsumer"
        is_late = self.storage_class.get("volumeBindingMode") == "WaitForFirstConsumer"
        is_selected = "volume.kubernetes.io/selected-node" in meta.annotations(self.obj)
        can_bind = not self.is_static or any(not self.misfits(volume) for volume in self.facts.all("PersistentVolume"))
        return is_late and can_bind and not is_selected and self.event.get("type") != "Warning"

    def misfits(self, volume: Object) -> list[str]:
        """Return why a volume does not fit it."""
        offered = volume["spec"]
        reasons = []
        if (holder := offered.get("claimRef")) and holder.get("uid", meta.uid(self.obj)) != meta.uid(self.obj):
            released = "its claimRef names a deleted claim (remove it to reuse the volume)"
            reasons.append(
                released if (volume.get("status") or {}).get("phase") == "Released" else "another claim has it"
            )
        elif holder and (holder.get("namespace"), holder.get("name")) != (self.namespace, self.name):
            reasons.append(f"its claimRef reserves it for {holder.get('namespace')}/{holder.get('name')}")
        if quantity.compare(offered["capacity"]["storage"], self.spec["resources"]["requests"]["storage"]) < 0:
            reasons.append("it is too small")
        if lacking := set(self.spec.get("accessModes") or ()) - set(offered.get("accessModes") or ()):
            reasons.append(f"it lacks the access mode {', '.join(sorted(lacking))}")
        for field in ("storageClassName", "volumeMode"):
            if (self.spec.get(field) or "") != (offered.get(field) or ""):
                reasons.append(f"its {field} differs")
        if not (selector := selectors.from_label_selector(self.spec.get("selector") or {})).matches(
            meta.labels(volume)
        ):
            reasons.append(f"its labels do not match the selector {selector}")
        return reasons

    def candidates(self) -> list[Object]:
        """Return the volumes that come closest to fitting it."""
        return sorted(self.facts.all("PersistentVolume"), key=self._distance)[: wording.SHOWN]

    def _distance(self, volume: Object) -> tuple[bool, bool, int]:
        is_other_class = volume["spec"].get("storageClassName", "") != self.class_name
        return (volume.get("status") or {}).get("phase") == "Bound", is_other_class, len(self.misfits(volume))

    def comparison(self, volumes: list[Object]) -> list[str]:
        """Return lines that set what it asks for against what some volumes offer."""
        lines = [f"the claim asks for {_terms(self.obj, self.spec['resources']['requests'])}"]
        for volume in volumes:
            phase = (volume.get("status") or {}).get("phase")
            lines.append(
                f"persistentvolume/{meta.name(volume)} is {phase}: {_terms(volume, volume['spec']['capacity'])}"
            )
            if misfits := self.misfits(volume):
                lines.append(f"  it does not fit: {' and '.join(misfits)}")
        return lines

    @override
    def edges(self) -> Iterator[Edge]:
        if self.phase != "Bound":
            yield from self.to_components("controllers")
        if self.is_asked_about:
            yield from self.to_pods([pod for pod in self.users if not pod["spec"].get("nodeName")], Relation.BESIDE)

    @override
    def summary(self) -> str:
        volume = f" to persistentvolume/{self.spec.get('volumeName')}" if self.phase == "Bound" else ""
        return f"is {self.phase}{volume}"


def _terms(obj: Object, size: Object) -> str:
    spec = obj["spec"]
    modes = "+".join(spec.get("accessModes") or ())
    return f'{size.get("storage")}, {modes}, {spec.get("volumeMode")}, class "{spec.get("storageClassName", "")}"'


class Volume(Vertex):
    """A PersistentVolume."""

    kinds = "PersistentVolume"
    checked = "the phase and claim of volumes"

    @override
    def edges(self) -> Iterator[Edge]:
        if self.is_asked_about and self.status.get("phase") == "Available":
            claims = [Claim.at(self.facts, claim) for claim in self.facts.all("PersistentVolumeClaim")]
            yield from self.to((each.obj for each in claims if each.phase == "Pending"), Relation.USED_BY)


class DeviceClaim(Vertex):
    """A ResourceClaim, or a template for one."""

    kinds = "ResourceClaim ResourceClaimTemplate"
    checked = "the classes of device claims"

    @override
    def links(self) -> Iterator[Link]:
        for request in ((self.spec.get("spec") or self.spec).get("devices") or {}).get("requests") or ():
            for alternative in request.get("firstAvailable") or [request.get("exactly") or request]:
                ref = Ref("DeviceClass", alternative.get("deviceClassName", ""), api_version=self.ref.api_version)
                yield Link(ref, f"request {request['name']} names")

    @override
    def summary(self) -> str:
        return "is allocated" if self.status.get("allocation") else "exists"
