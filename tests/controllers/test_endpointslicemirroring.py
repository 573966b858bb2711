"""Mirroring of user-written Endpoints to EndpointSlices."""

from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.endpointslice import Changes
from minik8s.controllers.endpointslicemirroring import mirrored, reconcile, wanted
from tests.controllers.objects import metadata
from tests.controllers.slices import apply

PORTS = [{"name": "sql", "port": 5432, "protocol": "TCP"}]


def endpoints(*subsets: Object, **about: Any) -> Object:
    return {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata("db", **about), "subsets": list(subsets)}


def changes(of: Object, existing: list[Object], most: int = 1000) -> Changes:
    return reconcile(of, existing, mirrored(of, most).groups)


def test_mirrored_slice_copies_the_endpoints_and_is_owned_by_them() -> None:
    target = {"kind": "Pod", "namespace": "shop", "name": "db-0", "uid": "1"}
    leader, other = {"ip": "10.0.0.1", "hostname": "db-0", "nodeName": "n", "targetRef": target}, {"ip": "10.0.0.2"}
    annotations = {"leader": "db-0", "kubectl.kubernetes.io/last-applied-configuration": "{}"}
    source = endpoints(
        {"addresses": [leader], "notReadyAddresses": [other], "ports": PORTS},
        labels={"app": "db"},
        annotations=annotations,
    )
    (piece,) = changes(source, []).create
    assert piece["endpoints"] == [
        {
            "addresses": ["10.0.0.1"],
            "conditions": {"ready": True},
            "hostname": "db-0",
            "nodeName": "n",
            "targetRef": target,
        },
        {"addresses": ["10.0.0.2"], "conditions": {"ready": False}},
    ]
    assert (piece["addressType"], piece["ports"]) == ("IPv4", PORTS)
    about = piece["metadata"]
    assert about["labels"] == {
        "app": "db",
        "kubernetes.io/service-name": "db",
        "endpointslice.kubernetes.io/managed-by": "endpointslicemirroring-controller.k8s.io",
    }
    assert about["annotations"] == {"leader": "db-0"}
    assert about["ownerReferences"] == [meta.controller_reference(source)]
    assert changes(source, [piece]) == Changes()


def test_one_slice_per_address_type_and_port_set_is_reused() -> None:
    both = endpoints({"addresses": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}], "ports": PORTS})
    slices = apply([], changes(both, []))
    assert sorted(s["addressType"] for s in slices) == ["IPv4", "IPv6"]
    moved = endpoints({"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 5433}]})
    found = changes(moved, slices)
    assert not found.create
    assert [(s["addressType"], s["ports"][0]["port"]) for s in found.update] == [("IPv4", 5433)]
    assert [s["addressType"] for s in found.delete] == ["IPv6"]


def test_invalid_addresses_and_those_over_the_subset_limit_are_skipped() -> None:
    subset = {"addresses": [{"ip": "db.example"}, *({"ip": f"10.0.0.{n}"} for n in range(5))], "ports": PORTS}
    found = mirrored(endpoints(subset), 3)
    assert [len(group) for group in found.groups.values()] == [3]
    assert (found.invalid, found.over_limit) == (1, 2)


def test_leader_locks_and_skip_mirror_endpoints_are_not_mirrored() -> None:
    assert wanted(endpoints())
    assert not wanted(endpoints(labels={"endpointslice.kubernetes.io/skip-mirror": "true"}))
    assert not wanted(endpoints(annotations={"control-plane.alpha.kubernetes.io/leader": "{}"}))
