"""The flags of the processes that start on demand."""

from pathlib import Path
from typing import Any

import pytest

from minik8s.addons.ingress import options
from minik8s.apiserver import options as apiserver_options
from minik8s.cloud import options as cloud_options
from minik8s.cluster.planning.config import settings
from minik8s.cluster.planning.config.schema import Cluster
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec


@pytest.mark.parametrize(("file", "stand_in"), [(None, True), ({}, True), ({"ingress": {"standIn": False}}, False)])
def test_cluster_file_turns_the_ingress_stand_in_off(file: Any, stand_in: bool) -> None:
    spec = stored_spec(
        "shop",
        settings={} if file is None else settings.from_config(Cluster.model_validate(file), "shop", Path("/")).save(),
    )
    spec.ports = spec.preferred_ports()
    [ingress] = [one for one in full_plan(spec, Home("shop", Path("/home"))).on_demand if one.name == "ingress"]
    assert options.read(ingress.flags).stand_in is stand_in


def test_cluster_file_names_the_trusted_proxies() -> None:
    file = Cluster.model_validate({"ingress": {"trustedProxies": ["10.64.0.1", "192.0.2.0/24"]}})
    spec = stored_spec("shop", settings=settings.from_config(file, "shop", Path("/")).save())
    spec.ports = spec.preferred_ports()
    [ingress] = [one for one in full_plan(spec, Home("shop", Path("/home"))).on_demand if one.name == "ingress"]
    assert options.read(ingress.flags).trusted_proxies == ("10.64.0.1/32", "192.0.2.0/24")
    assert options.read(["--trusted-proxies="]).trusted_proxies == ()  # as Compose passes it
    with pytest.raises(ValueError, match="trustedProxies"):
        Cluster.model_validate({"ingress": {"trustedProxies": ["proxy.example"]}})


@pytest.mark.parametrize("off", ["", "loadBalancer", "ingress", "storage", "metrics", "dns", "dashboard"])
def test_cluster_file_switches_each_addon_off(off: str) -> None:
    file = Cluster.model_validate({"addons": {off: False}} if off else {})
    spec = stored_spec("shop", bridged=True, settings=settings.from_config(file, "shop", Path("/")).save())
    spec.ports = spec.preferred_ports()
    plan = full_plan(spec, Home("shop", Path("/home")))
    flags = {process.name: process.flags for process in plan.processes + plan.on_demand}
    api = apiserver_options.read(flags["apiserver-0"])
    is_on = {
        "loadBalancer": cloud_options.read(flags["cloud"]).load_balancers,
        "ingress": "ingress" in flags or api.default_ingress_class,
        "storage": api.default_storage_class,
        "metrics": api.enable_resource_metrics,
        "dns": api.cluster_dns or "--cluster-dns=10.96.0.10" in flags["proxy-node-1"],
        "dashboard": api.enable_dashboard,
    }
    assert [name for name, value in is_on.items() if not value] == ([off] if off else [])
    assert "--cluster-dns=10.96.0.10" in flags["kubelet-node-1"]  # where a replacement answers
