"""A cluster with devices, and claims for them."""

from typing import Any

from minik8s.api import resourceclaims
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Config
from minik8s.scheduler.devices import Devices
from minik8s.scheduler.plugins import default_plugins
from minik8s.scheduler.plugins.dynamic_resources import DynamicResources
from tests.scheduler.objects import Cluster, info, node

DRIVER = "gpu.example.com"


def asks(name: str = "gpu", **exactly: Any) -> Object:
    return {"name": name, "exactly": {"deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 1, **exactly}}


def cel(expression: str) -> Object:
    return {"cel": {"expression": expression}}


class DeviceCluster(Cluster):
    """Two nodes, a class for all devices of the driver, and whatever slices and claims a test adds."""

    def __init__(self) -> None:
        self.devices = Devices(Client(Config("https://nowhere")))
        for event, informer in self.devices._informers.items():
            self.devices._add_handlers(event, informer, lambda event, old, new: None)
        self.plugin = DynamicResources(self.devices)
        super().__init__(node("a"), node("b", labels={"zone": "z"}), plugins=default_plugins(devices=self.plugin))
        self._revision = 1
        self.device_class("gpu")

    def show(self, informer: Any, kind: str, name: str, **rest: Any) -> Object:
        self._revision += 1
        metadata = {"name": name, "uid": f"uid-{name}", "resourceVersion": str(self._revision)}
        if kind == "ResourceClaim":
            metadata["namespace"] = "default"
        obj = {"kind": kind, "metadata": metadata, **rest}
        informer._apply("MODIFIED", obj)
        return obj

    def device_class(self, name: str, *selectors: str, **spec: Any) -> None:
        wanted = [cel(one) for one in (f'device.driver == "{DRIVER}"', *selectors)]
        self.show(self.devices.classes, "DeviceClass", name, spec={"selectors": wanted, **spec})

    def offer(
        self, *devices: Object, pool: str = "", count: int = 1, generation: int = 1, part: int = 0, **place: Any
    ) -> None:
        """Publish a ResourceSlice, by default on node a. ``part`` distinguishes slices of one pool."""
        place = place or {"nodeName": "a"}
        pool = pool or next(iter(place.values()))
        about = {"name": str(pool), "resourceSliceCount": count, "generation": generation}
        name = f"{pool}-{generation}-{part}"
        self.show(
            self.devices.slices,
            "ResourceSlice",
            name.lower(),
            spec={"driver": DRIVER, "pool": about, "devices": list(devices), **place},
        )

    def claim(self, name: str, *requests: Object, **devices: Any) -> None:
        spec = {"devices": {"requests": list(requests) or [asks()], **devices}}
        self.show(self.devices._claims, "ResourceClaim", name, spec=spec)

    def give(self, *claims: str) -> tuple[str, list[Object]]:
        """Schedule a pod with these claims, and return its node and each claim's allocation."""
        pod = info("user", resourceClaims=entries(*claims))
        chosen = self.algorithm.decide(pod).node
        reserved = self.plugin.reserve(pod, chosen)
        assert reserved is not None
        return chosen.name, [wanted.allocation or {} for wanted in reserved._pending]

    def got(self, claim: str) -> list[str]:
        """The devices that the claim would get."""
        return [result["device"] for result in resourceclaims.results(self.give(claim)[1][0])]

    def why(self, *claims: str) -> str:
        return str(self.refusal(resourceClaims=entries(*claims)))


def entries(*claims: str) -> list[Object]:
    return [{"name": name, "resourceClaimName": name} for name in claims]
