"""A ServiceCIDR, from its creation to the end of its deletion."""

import pytest

from minik8s.apimachinery import meta
from minik8s.apiserver.allocators.addresses import AddressRange
from minik8s.kubeclient import ApiError

pytestmark = pytest.mark.simulation(nodes=0)


def cidr(name, text):
    return {"metadata": {"name": name}, "spec": {"cidrs": [text]}}


def service(name, address=None):
    spec = {"ports": [{"port": 80}]} | ({"clusterIP": address} if address else {})
    return {"metadata": {"name": name}, "spec": spec}


@pytest.fixture
def cidrs(simulated_cluster):
    cidrs = simulated_cluster.client.resource("networking.k8s.io/v1", "servicecidrs")
    simulated_cluster.run(cidrs.create(cidr("more", "10.200.0.0/24")))
    simulated_cluster.sleep(1)
    return cidrs


def names(cluster, api):
    return {meta.name(item) for item in cluster.run(api.list())["items"]}


def test_its_addresses_are_allocated_until_it_is_deleted_and_it_stays_while_they_are_used(simulated_cluster, cidrs):
    run = simulated_cluster.run
    services = simulated_cluster.client.resource("v1", "services")
    assert meta.condition_is_true(run(cidrs.get("more")), "Ready")
    assert run(services.create(service("any"), "default"))["spec"]["clusterIP"].startswith("10.96.")
    run(services.create(service("web", "10.200.0.7"), "default"))
    with pytest.raises(ApiError, match="already allocated"):
        run(services.create(service("twin", "10.200.0.7"), "default"))

    run(cidrs.delete("more"))
    simulated_cluster.sleep(60)
    assert meta.get_condition(run(cidrs.get("more")), "Ready")["reason"] == "Terminating"
    with pytest.raises(ApiError, match="not in the valid range"):
        run(services.create(service("late", "10.200.0.8"), "default"))

    run(services.delete("web", "default"))
    simulated_cluster.sleep(11)
    assert names(simulated_cluster, cidrs) == {"kubernetes"}


def test_it_is_used_once_the_default_range_is_full(simulated_cluster, cidrs, monkeypatch):
    choose = AddressRange.choose

    def choose_outside_the_default_range(self, taken):
        return choose(self, lambda address: address.startswith("10.96.") or taken(address))

    monkeypatch.setattr(AddressRange, "choose", choose_outside_the_default_range)
    services = simulated_cluster.client.resource("v1", "services")
    created = simulated_cluster.run(services.create(service("web"), "default"))
    assert created["spec"]["clusterIP"].startswith("10.200.0.")


def test_it_can_be_replaced_by_one_that_covers_its_addresses(simulated_cluster, cidrs):
    run = simulated_cluster.run
    run(simulated_cluster.client.resource("v1", "services").create(service("web", "10.200.0.7"), "default"))
    run(cidrs.create(cidr("wider", "10.200.0.0/16")))
    run(cidrs.delete("more"))
    simulated_cluster.sleep(12)
    assert names(simulated_cluster, cidrs) == {"kubernetes", "wider"}


def test_the_default_one_is_ready_and_stays_while_its_addresses_are_used(simulated_cluster, cidrs):
    run = simulated_cluster.run
    assert meta.condition_is_true(run(cidrs.get("kubernetes")), "Ready")
    run(cidrs.delete("kubernetes"))
    simulated_cluster.sleep(60)
    assert meta.get_condition(run(cidrs.get("kubernetes")), "Ready")["reason"] == "Terminating"


def test_the_default_one_gives_no_addresses_until_it_is_gone_and_created_again(simulated_cluster, cidrs):
    run = simulated_cluster.run
    services = simulated_cluster.client.resource("v1", "services")
    run(cidrs.delete("kubernetes"))
    simulated_cluster.sleep(1)
    assert run(services.create(service("web"), "default"))["spec"]["clusterIP"].startswith("10.200.0.")
    run(cidrs.delete("more"))
    simulated_cluster.sleep(1)
    with pytest.raises(ApiError, match="range is full"):
        run(services.create(service("any"), "default"))
    with pytest.raises(ApiError, match="does not match the current range"):
        run(services.create(service("fixed", "10.96.0.77"), "default"))

    run(cidrs.patch("kubernetes", {"metadata": {"finalizers": None}}))
    simulated_cluster.sleep(12)
    assert meta.condition_is_true(run(cidrs.get("kubernetes")), "Ready")
    run(services.create(service("fixed", "10.96.0.77"), "default"))


def test_the_api_servers_own_service_can_be_created_in_a_terminating_range(simulated_cluster, cidrs):
    run = simulated_cluster.run
    services = simulated_cluster.client.resource("v1", "services")
    run(cidrs.delete("kubernetes"))
    run(services.delete("kubernetes", "default"))
    simulated_cluster.sleep(1)
    run(services.create(service("kubernetes", "10.96.0.1"), "default"))
