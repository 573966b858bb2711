"""How a configuration's settings change the process plan."""

from pathlib import Path
from typing import Any

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import flags
from minik8s.cluster.planning.config import nodes, settings
from minik8s.cluster.planning.config.schema import Cluster
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.state.home import Home
from tests.cluster.planning.config.files import planned
from tests.cluster.specs import stored_spec


def of(**fields: Any) -> dict[str, Any]:
    return settings.from_config(Cluster.model_validate(fields), "shop", Path("/beside")).save()


def test_configured_flags_are_appended_to_their_component() -> None:
    processes = planned(of(flags={"apiserver": {"event-ttl": "2h", "audit-policy-file": "audit.yaml", "v": 4}}))
    assert processes["apiserver-0"][-3:] == ("--event-ttl=2h", "--audit-policy-file=/beside/audit.yaml", "--v=4")
    assert not [flag for flag in processes["scheduler"] if flag.startswith("--v=")]


@pytest.mark.parametrize(
    ("component", "flag", "value", "passed"),
    [
        ("kubelet", "resolv-conf", "resolv.conf", "/beside/resolv.conf"),
        ("scheduler", "authentication-kubeconfig", "auth.conf", "/beside/auth.conf"),
        ("controllers", "cluster-signing-duration", "1h", "1h"),
        ("apiserver", "runtime-config", "api/all=true", "api/all=true"),
    ],
)
def test_only_paths_are_resolved_against_the_file(component, flag, value, passed) -> None:
    assert of(flags={component: {flag: value}})["flags"][component] == [f"--{flag}={passed}"]


def test_node_name_capacity_and_flags_reach_its_kubelet() -> None:
    given = [{"name": "a", "cpu": 2, "memory": "4Gi", "flags": {"kubelet": {"max-pods": 5}}}, {"zone": "z"}]
    processes = planned(of(nodes=given))
    assert processes["kubelet-a"][-2:] == ("--node-capacity=cpu=2,memory=4Gi", "--max-pods=5")
    assert processes["kubelet-node-2"][-1] == "--node-labels=topology.kubernetes.io/zone=z"


def test_nftables_proxy_mode_applies_only_to_bridged_nodes() -> None:
    found = of(networking={"kubeProxyMode": "nftables"}, flags={"proxy": {"v": 2}})
    assert {"--proxy-mode=nftables", "--v=2"} <= set(planned(found)["proxy-node-1"])
    assert "--proxy-mode=nftables" not in planned(found, bridged=False)["proxy-node-1"]


def test_node_addresses_follow_node_order_not_names() -> None:
    spec = stored_spec("shop", nodes=3, settings=of(nodes=[{"name": "b"}, {"name": "a-1"}]))
    assert spec.node_names == ["b", "a-1", "node-3"]
    assert [spec.node_address(name) for name in spec.node_names] == ["10.64.0.11", "10.64.0.12", "10.64.0.13"]
    assert len({spec.link(name) for name in spec.node_names}) == 3


def test_changing_listen_names_changes_the_api_servers_certificate_and_flags() -> None:
    seen = set()
    for host in ("192.0.2.7", "box.example"):
        spec = stored_spec("shop", settings=of(listen=[host]))
        spec.ports = spec.preferred_ports()
        found = full_plan(spec, Home("shop", Path("/home")))
        [request] = [request for request in found.certificates if host in request.sans]
        [server] = [process for process in found.processes if process.name == "apiserver-0"]
        assert server.flags[-2] == f"--tls-cert-file=/home/shop/pki/{request.name}.crt"
        assert "127.0.0.1" in request.sans
        seen.add(server.flags)
    assert len(seen) == 2


@pytest.mark.parametrize(
    "flag", ["secure-port", "kubeconfig", "etcd-servers", "client-ca-file", "tls-cert-file", "data-dir"]
)
def test_address_and_credential_flags_cannot_be_overridden(flag: str) -> None:
    with pytest.raises(ClusterError, match=f"--{flag} cannot be overridden"):
        of(flags={"apiserver": {flag: "x"}})


def test_duplicate_node_names_and_host_ports_are_rejected() -> None:
    with pytest.raises(ClusterError, match="duplicate node name a"):
        of(nodes=[{"name": "a"}, {"name": "a"}])
    with pytest.raises(ClusterError, match="host port 80 is mapped twice"):
        of(nodes=[{"extraPortMappings": [{"containerPort": 80}, {"containerPort": 81, "hostPort": 80}]}])


def test_unbridged_node_needs_no_forwarding_for_an_identical_port() -> None:
    ports = [{"containerPort": 30080}, {"containerPort": 30081, "hostPort": 8081}]
    found = of(nodes=[{"extraPortMappings": ports}])
    assert planned(found, bridged=False)["published"][0] == "--publish=tcp:127.0.0.1:8081:127.0.0.1:30081"
    assert planned(found)["published"][0].count("tcp:") == 2


def test_mapped_ports_80_and_443_fall_back_to_the_ingress_controller() -> None:
    found = of(nodes=[{"extraPortMappings": [{"containerPort": 443}, {"containerPort": 80, "protocol": "UDP"}]}])
    way = "tcp:127.0.0.1:443:10.64.0.11:443|10.64.0.10:443,udp:127.0.0.1:80:10.64.0.11:80"
    assert planned(found)["published"][0] == f"--publish={way}"


def test_unknown_flag_is_rejected_unless_it_came_from_a_kubeadm_patch() -> None:
    config, notes = Cluster.model_validate({"flags": {"scheduler": {"leader-elct": "true"}}}), list[str]()
    with pytest.raises(ClusterError, match="scheduler: it has no flag --leader-elct; did you mean leader-elect"):
        flags.check(config, notes)
    config.foreign.add("leader-elct")
    flags.check(config, notes)
    assert (config.flags, len(notes)) == ({"scheduler": {}}, 1)


def test_unsupported_value_from_a_kubeadm_patch_is_removed_as_unapplied():
    config = Cluster.model_validate({"flags": {"apiserver": {"feature-gates": "Magic=true", "event-ttl": "5m"}}})
    with pytest.raises(ClusterError, match="--feature-gates: not supported: Magic=true"):
        flags.check(config, [])
    config.foreign.add("feature-gates")
    notes = []
    flags.check(config, notes)
    assert config.flags == {"apiserver": {"event-ttl": "5m"}}
    assert notes[0].startswith("--feature-gates of apiserver is not supported: Magic=true")


def test_invalid_flag_value_is_rejected_before_start() -> None:
    given = {"apiserver": {"event-ttl": "soon"}, "scheduler": {"v": 4}}
    with pytest.raises(ClusterError, match="apiserver: argument --event-ttl: invalid duration 'soon'"):
        flags.check(Cluster.model_validate({"flags": given}), [])
    flags.check(Cluster.model_validate({"flags": {"scheduler": {"v": 4}}}), [])


def test_node_patch_adds_missing_labels_and_taints_and_keeps_others() -> None:
    theirs = {"key": "theirs", "effect": "NoSchedule"}
    node = {
        "metadata": {"labels": {"a": "1", "b": "2"}},
        "spec": {"taints": [theirs, {"key": "x", "value": "old", "effect": "NoExecute"}]},
    }
    ours = {"key": "x", "value": "new", "effect": "NoExecute"}
    patch = nodes.difference(node, {"labels": {"a": "1", "b": "3"}, "taints": [ours]})
    assert patch == {"metadata": {"labels": {"b": "3"}}, "spec": {"taints": [theirs, ours]}}
    assert nodes.difference(node, {"labels": {"a": "1"}, "taints": [theirs]}) == {}


def test_dual_stack_cluster_has_a_cidr_for_each_family() -> None:
    processes = planned(of(networking={"ipFamily": "dual"}), slot=3)
    for name, flag in {
        "apiserver-0": "--service-cluster-ip-range=10.96.0.0/16,fd00:10:96::/112",
        "controllers": "--cluster-cidr=10.67.128.0/17,fd00:10:67::/56",
        "proxy-node-1": "--cluster-cidr=10.67.128.0/17,fd00:10:67::/56",
        "kubelet-node-1": "--node-ip=10.67.0.11,fd00:10:67:100::11",
    }.items():
        assert flag in processes[name]
