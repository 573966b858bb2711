"""The edges of the graph between whole objects, from Gateway to pod, for the dashboard's map.

A diagnosis follows one pod of each state, through parts such as ports and containers. The map needs every pod and no
parts, so this module asks the same vertices for their targets, and applies no rules.
"""

import asyncio
from collections.abc import Iterator
from typing import Literal, NamedTuple

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts.gateways import HTTPRoute, Ingress, Router
from minik8s.diagnosis.facts.network import Backends
from minik8s.diagnosis.facts.store import Facts, gathering, settled, version_of
from minik8s.diagnosis.model import Ref
from minik8s.kubeclient.rest import Client

_WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet", "CronJob", "ReplicaSet", "Job")
_KINDS = ("Gateway", "HTTPRoute", "Ingress", "Service", *_WORKLOADS, "Pod")


class Arrow(NamedTuple):
    """An edge in the direction of traffic or ownership. A route may name a Gateway or Service that does not exist.

    ``intends`` leads from a Service that selects no pod to a workload whose pods it would select.
    """

    source: Ref
    target: Ref
    relation: Literal["routes", "selects", "intends", "owns"]


class Topology(NamedTuple):
    """The objects that make up applications, and the edges between them."""

    objects: list[Ref]
    arrows: list[Arrow]

    def to_json(self) -> Object:
        """Return the topology as JSON data, with each object as ``KIND/NAMESPACE/NAME``."""
        return {
            "objects": [_key(ref) for ref in self.objects],
            "edges": [[_key(source), _key(target), relation] for source, target, relation in self.arrows],
        }


async def read_topology(client: Client, namespace: str = "") -> Topology:
    """Return the topology of a namespace, or of all if it is empty. Kinds that cannot be read are left out."""
    async with gathering(client, None, namespace) as facts:
        assert facts.reader
        served = await facts.reader.kinds()
        kinds = [kind for kind in _KINDS if (version_of(kind), kind) in served]
        listings = await asyncio.gather(*(settled(facts.all, kind, namespace) for kind in kinds))
        objects = [obj for listing in listings for obj in listing]

        arrows = list(_ownership(objects))
        for obj in objects:
            arrows += await settled(_traffic, facts, obj)
    return Topology([Ref.from_object(obj) for obj in objects], list(dict.fromkeys(arrows)))


def _key(ref: Ref) -> str:
    return f"{ref.kind}/{ref.namespace}/{ref.name}"


def _ownership(objects: list[Object]) -> Iterator[Arrow]:
    """Yield an edge from each workload to each object that it controls."""
    workloads = {meta.uid(obj): Ref.from_object(obj) for obj in objects if obj["kind"] in _WORKLOADS}
    for obj in objects:
        controller = meta.controller_of(obj)
        if controller and controller["uid"] in workloads:
            yield Arrow(workloads[controller["uid"]], Ref.from_object(obj), "owns")


def _traffic(facts: Facts, obj: Object) -> list[Arrow]:
    """Return the edges along which requests reach or leave a Service or a route."""
    if obj["kind"] == "Service":
        backends = Backends.at(facts, obj)
        selected = [Arrow(backends.ref, Ref.from_object(pod), "selects") for pod in backends.pods or backends.ended]
        return selected + [Arrow(backends.ref, Ref.from_object(workload), "intends") for workload in backends.intended]
    if obj["kind"] == "Ingress":
        return _to_services(Ingress.at(facts, obj))
    if obj["kind"] == "HTTPRoute":
        route = HTTPRoute.at(facts, obj)
        return [Arrow(parent.ref, route.ref, "routes") for parent in route.links()] + _to_services(route)
    return []


def _to_services(router: Router) -> list[Arrow]:
    return [Arrow(router.ref, backend.service, "routes") for route in router.routes for backend in route.backends]
