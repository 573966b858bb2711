from minik8s.apimachinery.meta import Object
from minik8s.kubelet.container.resources import (
    linux_resources,
    oom_score_adj,
    pod_requests,
    qos_class,
)
from minik8s.kubelet.volumes.memory import pod_memory_limit
from tests.kubelet.making import container, pod

MEMORY = 10 << 30


def asking(name: str = "c", limits: Object | None = None, **requests: str) -> Object:
    return container(name, resources={"requests": requests, "limits": limits or {}})


def test_cpu_and_memory_become_shares_quota_and_bytes() -> None:
    wanted = asking(limits={"cpu": "500m", "memory": "64Mi"}, cpu="250m")
    found = linux_resources(pod(wanted), wanted, MEMORY)
    assert (found.cpu_shares, found.cpu_quota, found.cpu_period) == (256, 50_000, 100_000)
    assert found.memory_limit_in_bytes == 64 << 20


def test_cpu_shares_default_to_the_limit_then_to_the_minimum() -> None:
    limited, free = asking(limits={"cpu": "2"}), container()
    assert linux_resources(pod(limited), limited, MEMORY).cpu_shares == 2048
    found = linux_resources(pod(free), free, MEMORY)
    assert (found.cpu_shares, found.cpu_quota, found.memory_limit_in_bytes) == (2, 0, 0)


def test_pod_level_resources_apply_to_containers() -> None:
    own = {"limits": {"cpu": "1", "memory": "1Gi"}, "requests": {"cpu": "1", "memory": "1Gi"}}
    of = pod(asking("a", cpu="100m"), asking("b", {"memory": "64Mi"}), resources=own)
    assert pod_requests(of) == {"cpu": 1000, "memory": 1 << 30}
    assert qos_class(of) == "Guaranteed"
    a, b = (linux_resources(of, container, 8 << 30) for container in of["spec"]["containers"])
    assert (a.cpu_quota, a.memory_limit_in_bytes, b.memory_limit_in_bytes) == (100_000, 1 << 30, 64 << 20)


def test_qos_class_determines_oom_score_adj() -> None:
    guaranteed = asking(limits={"cpu": "1", "memory": "1Gi"})
    burstable = asking(memory="5Gi")
    assert qos_class(pod(guaranteed)) == "Guaranteed"
    assert qos_class(pod(burstable)) == "Burstable"
    assert qos_class(pod()) == "BestEffort"
    assert oom_score_adj(pod(guaranteed), guaranteed, MEMORY) == -997
    assert oom_score_adj(pod(burstable), burstable, MEMORY) == 500
    assert oom_score_adj(pod(), container(), MEMORY) == 1000
    tiny = asking(memory="1Mi")
    assert oom_score_adj(pod(tiny), tiny, MEMORY) == 999
    assert oom_score_adj(pod(priority=2_000_001_000), container(), MEMORY) == -997


def test_pod_requests_are_the_max_of_concurrent_and_init_containers() -> None:
    sidecar = {**asking("s", cpu="100m"), "restartPolicy": "Always"}
    of = pod(asking("a", cpu="200m"), asking("b", cpu="300m"), init=[asking("i", cpu="1")])
    assert pod_requests(of)["cpu"] == 1000
    assert pod_requests(pod(asking("a", cpu="200m"), init=[sidecar]))["cpu"] == 300
    assert pod_requests(pod(asking("a", cpu="200m"), init=[sidecar, asking("i", cpu="1")]))["cpu"] == 1100
    assert pod_requests(pod(asking("a", cpu="1"), overhead={"cpu": "50m"}))["cpu"] == 1050


def test_only_node_critical_pods_are_spared_by_the_oom_killer() -> None:
    assert oom_score_adj(pod(priority=2_000_000_000), container(), MEMORY) == 1000
    assert oom_score_adj(pod(priorityClassName="system-node-critical"), container(), MEMORY) == -997


def test_a_sidecar_is_not_oom_killed_before_the_regular_containers() -> None:
    init = asking("init", memory="1Gi")
    sidecar = asking("side", memory="1Gi") | {"restartPolicy": "Always"}
    of = pod(asking("a", memory="5Gi"), asking("b", memory="2Gi"), init=[init, sidecar])
    assert [oom_score_adj(of, each, MEMORY) for each in (init, sidecar)] == [900, 800]


def test_a_pods_memory_is_limited_only_if_that_of_every_container_is() -> None:
    limited = [asking(name, {"memory": "100"}) for name in "ab"]
    assert pod_memory_limit(pod(*limited, overhead={"memory": "5"})) == 205
    assert pod_memory_limit(pod(*limited, init=[container()], overhead={"memory": "5"})) == 0
    assert pod_memory_limit(pod(resources={"limits": {"memory": "300"}})) == 300


def test_a_sidecars_memory_limit_counts_for_later_init_containers() -> None:
    app = asking("a", {"memory": "100"})
    sidecar = asking("side", {"memory": "20"}) | {"restartPolicy": "Always"}
    assert pod_memory_limit(pod(app, init=[sidecar, container()])) == 120
    assert pod_memory_limit(pod(app, init=[container(), sidecar])) == 0
    assert pod_memory_limit(pod(app, init=[container(restartPolicy="Always"), sidecar])) == 0


def test_pod_level_resources_stand_in_for_those_of_a_container() -> None:
    plain = asking(limits={"memory": "0"})
    level = {"requests": {"memory": "4Gi"}, "limits": {"cpu": "500m", "memory": "8Gi"}}
    found = linux_resources(pod(plain, asking("other", memory="2Gi"), resources=level), plain, MEMORY)
    assert (found.cpu_shares, found.memory_limit_in_bytes) == (512, 8 << 30)
    assert found.oom_score_adj == 900, "it has half of the 2 GiB that no container requests"
