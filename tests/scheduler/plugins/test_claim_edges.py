"""The volume and device filters with several claims, pods or namespaces at once."""

import pytest

from minik8s.api import volumes
from minik8s.scheduler.plugins import dynamic_resources
from tests.controllers.persistentvolumes.making import claim, on_host, volume
from tests.scheduler.objects import info, node
from tests.scheduler.plugins.affinity import ZONE, name_is
from tests.scheduler.plugins.devices import DeviceCluster, asks, entries
from tests.scheduler.plugins.storage import Shop, bound_to, of_driver, using


def test_a_volume_without_a_claim_does_not_hide_a_missing_claim():
    spec = using("data")
    spec["volumes"].insert(0, {"name": "scratch", "emptyDir": {}})
    assert 'persistentvolumeclaim "data" not found' in str(Shop().refusal(**spec))


def test_two_claims_get_two_volumes_and_the_smaller_claim_chooses_first():
    by_hand = {"storageClassName": "by-hand"}
    shop = Shop(claim("large", "2Gi", **by_hand), claim("small", **by_hand), volume("one", "2Gi", **by_hand))
    assert shop.feasible(**using("large", "small")) == set()
    shop.put(volume("two", "3Gi", nodeAffinity=on_host("b"), **by_hand))
    assert shop.feasible(**using("large", "small")) == {"b"}
    shop.reserve("b", "large", "small")
    assert shop.storage.assumed == {"shop/small": ("b", "one"), "shop/large": ("b", "two")}


def test_a_claim_that_is_being_provisioned_keeps_its_node_and_takes_no_existing_volume():
    selected = claim(storageClassName="standard", annotations={volumes.SELECTED_NODE: "b"})
    shop = Shop(selected, volume(storageClassName="standard"))
    assert shop.feasible(**using("data")) == {"b"}
    assert shop.reserve("b", "data").provisions == [selected]


def test_provisioning_needs_all_expressions_of_one_allowed_topology():
    def topology(**labels):
        return {"matchLabelExpressions": [{"key": key, "values": [value]} for key, value in labels.items()]}

    shop = Shop(claim(storageClassName="standard"))
    shop.storage.classes.get("standard")["allowedTopologies"] = [topology(rack="1", row="1"), topology(rack="2")]
    for name, rack, row in ("a11", "b12", "c22"):
        shop.cache.set_node(node(name, labels={"rack": rack, "row": row}))
    assert shop.feasible(**using("data")) == {"a", "c"}


@pytest.mark.parametrize(
    ("change", "fits"),
    [({}, "ab"), ({"storageClassName": "now"}, ""), ({"maximumVolumeSize": "1Mi"}, ""), ({"nodeTopology": None}, "")],
)
def test_storage_capacity_must_be_of_the_claims_class_size_and_topology(change, fits):
    driver = {"kind": "CSIDriver", "metadata": {"name": "x"}, "spec": {"storageCapacity": True}}
    capacity = {"metadata": {"name": "c"}, "storageClassName": "standard", "capacity": "1Gi", "nodeTopology": {}}
    shop = Shop(driver, claim(storageClassName="standard"), {"kind": "CSIStorageCapacity", **capacity, **change})
    assert shop.feasible(**using("data")) == set(fits)


def test_the_volume_limit_can_be_reached_and_counts_only_its_driver():
    drivers = [{"name": "x", "allocatable": {"count": 2}}, {"name": "y"}]
    limits = {"kind": "CSINode", "metadata": {"name": "a"}, "spec": {"drivers": drivers}}
    shop = Shop(limits, *of_driver("one"), *of_driver("two"), *of_driver("three"), *of_driver("other"))
    shop.storage.volumes.get("pv-other")["spec"]["csi"]["driver"] = "y"
    shop.run("there", on="a", **using("deleted", "one"))
    assert shop.feasible(**using("two", "other")) == {"a", "b"}
    assert shop.feasible(**using("two", "three")) == {"b"}


@pytest.mark.parametrize(
    ("mode", "other"),
    [
        ("ReadWriteOnce", using("data")),
        ("ReadWriteOncePod", using("logs")),
        ("ReadWriteOncePod", {**using("data"), "namespace": "other"}),
    ],
)
def test_only_a_read_write_once_pod_claim_in_use_excludes_a_pod(mode, other):
    shop = Shop(bound_to("pv", accessModes=[mode]), volume("pv"))
    shop.run("there", on="a", **other)
    assert shop.feasible(**using("data")) == {"a", "b"}


def test_a_node_must_be_in_both_the_zone_and_the_region_of_a_volume():
    region = "topology.kubernetes.io/region"
    shop = Shop(bound_to("pv"), volume("pv", labels={ZONE: "1", region: "eu"}))
    for name, labels in (("a", {ZONE: "1", region: "eu"}), ("b", {ZONE: "1", region: "us"}), ("c", {ZONE: "2"})):
        shop.cache.set_node(node(name, labels=labels))
    assert shop.feasible(**using("data")) == {"a"}


def allocate(cluster, name, on, users=()):
    allocation = {
        "devices": {"results": []},
        "nodeSelector": {"nodeSelectorTerms": [{"matchFields": [name_is("In", on)]}]},
    }
    status = {"allocation": allocation, "reservedFor": [{"uid": f"uid-{user}"} for user in users]}
    cluster.show(
        cluster.devices._claims, "ResourceClaim", name, spec={"devices": {"requests": [asks()]}}, status=status
    )


def test_a_pod_must_run_where_all_its_allocated_devices_are():
    cluster = DeviceCluster()
    allocate(cluster, "one", on="a")
    allocate(cluster, "two", on="b")
    assert cluster.place("user", resourceClaims=entries("two")) == "b"
    assert "2 resourceclaim not available on the node" in cluster.why("one", "two")


@pytest.mark.parametrize(
    ("users", "released"),
    [([], True), (["asking"], True), (["asking", "other"], False), (["other"], False)],
)
def test_a_claim_on_an_unsuitable_node_is_deallocated_unless_another_pod_uses_it(users, released, monkeypatch):
    monkeypatch.setattr(dynamic_resources, "deallocate", lambda devices, found: found["metadata"]["name"])
    cluster = DeviceCluster()
    allocate(cluster, "gpu", "gone", users)
    spec = {"resourceClaims": entries("gpu")}
    assert cluster.plugin.release(info("asking", **spec), cluster.refusal(**spec)) == ("gpu" if released else None)
    too_large = cluster.refusal(requests={"cpu": "100"}, **spec)
    assert cluster.plugin.release(info("asking", **spec), too_large) is None


def test_a_pod_does_not_use_a_generated_claim_that_belongs_to_another_pod():
    ephemeral = {"namespace": "shop", "volumes": [{"name": "data", "ephemeral": {}}]}
    assert "was not created for pod" in str(
        Shop(claim("asking-data", storageClassName="standard")).refusal(**ephemeral)
    )
    cluster = DeviceCluster()
    cluster.claim("made")
    templated = {
        "resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}],
        "status": {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "made"}]},
    }
    assert "was not created for Pod" in str(cluster.refusal(**templated))


def test_an_allocated_claim_without_a_node_selector_fits_every_node_until_it_is_deleted():
    cluster = DeviceCluster()
    allocate(cluster, "shared", on="a")
    found = cluster.devices.claim("default/shared")
    del found["status"]["allocation"]["nodeSelector"]
    assert cluster.feasible(resourceClaims=entries("shared")) == {"a", "b"}
    assert cluster.give("shared")[1] == [{}], "it is not allocated again"
    found["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert 'resourceclaim "shared" is being deleted' in cluster.why("shared")


def test_a_second_pod_of_a_claim_gets_the_node_and_volume_reserved_for_the_first():
    shop = Shop(claim(storageClassName="by-hand"), volume(storageClassName="by-hand"))
    first = shop.reserve("b", "data")
    assert shop.feasible(**using("data")) == {"b"}
    assert shop.reserve("b", "data").links == first.links


def test_a_pod_waits_for_a_claim_that_has_no_class_or_is_being_deleted():
    found = claim(storageClassName="missing")
    assert "unbound immediate PersistentVolumeClaims" in str(Shop(found).refusal(**using("data")))
    found["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert '"data" is being deleted' in str(Shop(found).refusal(**using("data")))


def test_a_driver_that_reports_no_capacity_provisions_anywhere():
    driver = {"kind": "CSIDriver", "metadata": {"name": "x"}, "spec": {}}
    assert Shop(driver, claim(storageClassName="standard")).feasible(**using("data")) == {"a", "b"}
