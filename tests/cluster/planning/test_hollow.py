"""Hollow nodes in a cluster's settings, file and process plan."""

from ipaddress import ip_network

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.planning import hollow
from minik8s.cluster.planning.config import loader
from minik8s.cluster.planning.plan import plan
from minik8s.cluster.state.home import Home
from minik8s.kubelet.hollow import identity, options
from tests.cluster.specs import stored_spec


def planned(tmp_path, settings, nodes=1):
    spec = stored_spec("demo", nodes=nodes, settings={"hollow": settings})
    spec.ports = spec.preferred_ports()
    return [options.read(p.flags) for p in plan(spec, Home("demo", tmp_path)).processes if p.module == hollow.MODULE]


def test_processes_cover_every_node_once_with_ports_and_networks_of_their_own(tmp_path):
    found = planned(tmp_path, {"nodes": "5001"})
    assert [number for one in found for number in one.numbers] == list(range(1, 5002))
    assert len({one.port for one in found}) == len(found) == 3
    networks = [ip_network(identity.kubelet_options(found[0], n).pod_cidr) for n in (1, 255, 256, 257, 5001, 65_535)]
    assert len(set(networks)) == 6
    assert all(network.is_reserved for network in networks)


@pytest.mark.parametrize(
    ("nodes", "given", "tainted"),
    [(1, {}, True), (0, {}, False), (1, {"taint": "false"}, False), (0, {"taint": "true"}, True)],
)
def test_nodes_are_tainted_by_default_only_beside_real_ones(tmp_path, nodes, given, tainted):
    assert planned(tmp_path, {"nodes": "1", **given}, nodes)[0].taint is tainted


@pytest.mark.parametrize(
    ("given", "seconds"),
    [({"nodes": "2000"}, 40), ({"nodes": "5000"}, 100), ({"nodes": "5000", "node-lease-duration-seconds": "40"}, 40)],
)
def test_leases_last_longer_in_a_large_cluster_and_the_node_controller_waits_as_long(tmp_path, given, seconds):
    assert planned(tmp_path, given)[0].node_lease_duration_seconds == seconds
    spec = stored_spec("demo", settings={"hollow": given})
    spec.ports = spec.preferred_ports()
    [controllers] = [
        process for process in plan(spec, Home("demo", tmp_path)).processes if process.name == "controllers"
    ]
    assert [flag for flag in controllers.flags if "grace" in flag] == ["--node-monitor-grace-period=100s"] * (
        seconds > 40
    )


def test_later_up_keeps_what_it_does_not_set():
    stored = {"nodes": "10", "start-time": "1s", "zones": "5"}
    assert hollow.merged(stored, {"crash-rate": "2", "zones": ""}, 20) == {
        "nodes": "20",
        "start-time": "1s",
        "crash-rate": "2",
    }


def test_impossible_settings_are_refused():
    with pytest.raises(ClusterError, match="use 0 to 65535"):
        hollow.merged({}, {}, -1)
    with pytest.raises(ClusterError, match="add --hollow-nodes"):
        hollow.merged({}, {"start-time": "1s"}, None)
    with pytest.raises(ClusterError, match="belong to the hollow nodes"):
        stored_spec("demo", settings={"names": ["hollow-1"], "hollow": {"nodes": "1"}})


def test_every_field_of_the_cluster_file_reaches_the_process(tmp_path):
    file = tmp_path / "cluster.yaml"
    file.write_text(
        "hollow: {nodes: 7, zones: 2, taint: false, cpu: 8, memory: 16Gi, maxPods: 50, startTime: 2s, crashRate: 0.5,\n"
        "  cpuUsage: 80%, memoryUsage: 1000, eventQps: 0}\n"
    )
    [one] = planned(tmp_path, hollow.merged({}, loader.read(file)[0].hollow.flags(), None))
    assert (one.nodes, one.zones, one.taint, one.cpu, one.memory, one.max_pods) == (7, 2, False, 8, 16 << 30, 50)
    assert (one.start_time, one.crash_rate, one.cpu_usage, one.memory_usage, one.event_qps) == (
        2,
        0.5,
        (0.8, True),
        (1000, False),
        0,
    )


@pytest.mark.parametrize(
    "field", ["startTime: 5", "startTime: 3m", "crashRate: nan", "cpuUsage: -1", "memoryUsage: lots%", "maxPods: 251"]
)
def test_bad_field_is_reported_with_its_line(tmp_path, field):
    file = tmp_path / "cluster.yaml"
    file.write_text(f"hollow:\n  nodes: 1\n  {field}\n")
    with pytest.raises(ClusterError, match=f"cluster.yaml:3: hollow.{field.partition(':')[0]}: "):
        loader.read(file)
