"""Tests of ``/stats/summary`` and ``/metrics/resource``, built from usage samples."""

from minik8s.kubelet.criapi import ContainerMetadata, ContainerState, ContainerStats, ContainerStatus
from minik8s.kubelet.stats.exposition import exposition
from minik8s.kubelet.stats.sample import NodeUsage, Sample
from minik8s.kubelet.stats.summary import Running, summary
from minik8s.kubelet.thresholds import Observations

SECOND = 1_000_000_000
BEGAN = 1_700_000_000 * SECOND
SIGNALS = ("memory.available", "nodefs.available", "nodefs.inodesFree", "pid.available")
ROOM = Observations(dict.fromkeys(SIGNALS, 40), dict.fromkeys(SIGNALS, 100))
POD = {"metadata": {"name": "web", "namespace": "shop", "uid": "u"}, "status": {"startTime": "2023-11-14T22:13:20Z"}}


def container(name: str, started: int = 0) -> ContainerStatus:
    labels = {
        "io.kubernetes.container.name": name,
        "io.kubernetes.pod.name": "web",
        "io.kubernetes.pod.namespace": "shop",
        "io.kubernetes.pod.uid": "u",
    }
    metadata = ContainerMetadata(name)
    return ContainerStatus(
        name, "s", metadata, "i", "i", ContainerState.RUNNING, BEGAN, labels, {}, started_at=BEGAN + started * SECOND
    )


def reading(at: int, node: int, **spent: float) -> Sample:
    """Build a sample taken ``at`` seconds after the containers started; ``spent`` gives each one's CPU seconds."""
    time = BEGAN + at * SECOND
    found = {name: ContainerStats(name, name, time, int(cpu * SECOND), 1 << 20) for name, cpu in spent.items()}
    return Sample(NodeUsage(time, node * SECOND, 3 << 20, 5 << 20, 4 << 20, 1 << 20), found)


def test_cpu_usage_is_the_rate_between_two_samples() -> None:
    before, now = reading(10, 100, a=4), reading(20, 115, a=9, b=1)
    pods = [Running(POD, [container("a"), container("b", started=18)], {"a": 7, "b": 8})]
    found = summary("node-1", 0, before, now, pods, ROOM)
    assert found["node"]["cpu"] == {
        "time": "2023-11-14T22:13:40Z",
        "usageNanoCores": 1_500_000_000,
        "usageCoreNanoSeconds": 115 * SECOND,
    }
    assert found["node"]["memory"] == {
        "time": "2023-11-14T22:13:40Z",
        "availableBytes": 5 << 20,
        "usageBytes": 4 << 20,
        "workingSetBytes": 3 << 20,
        "rssBytes": 1 << 20,
    }
    assert found["node"]["fs"]["usedBytes"] == 60
    (pod,) = found["pods"]
    assert pod["podRef"] == {"name": "web", "namespace": "shop", "uid": "u"}
    assert [(c["name"], c["cpu"]["usageNanoCores"]) for c in pod["containers"]] == [
        ("a", SECOND // 2),
        ("b", SECOND // 2),
    ]
    assert [c["logs"]["usedBytes"] for c in pod["containers"]] == [7, 8]
    assert pod["cpu"]["usageNanoCores"] == SECOND
    assert pod["memory"] == {"time": "2023-11-14T22:13:40Z", "workingSetBytes": 2 << 20}


def test_short_summary_has_only_cpu_and_memory() -> None:
    pods = [Running(POD, [container("a"), container("gone")], {})]
    found = summary("node-1", 0, reading(10, 100, a=4), reading(20, 115, a=9), pods, None)
    assert set(found["node"]) == {"nodeName", "startTime", "cpu", "memory"}
    (of_a,) = found["pods"][0]["containers"]
    assert set(of_a) == {"name", "startTime", "cpu", "memory"}


def test_resource_metrics_use_upstream_names_labels_and_timestamps() -> None:
    text = exposition(reading(10, 100, a=4, b=0.5), [container("a"), container("b"), container("gone")])
    lines = text.splitlines()
    assert "# TYPE container_cpu_usage_seconds_total counter" in lines
    a = '{container="a",namespace="shop",pod="web"}'
    assert f"container_cpu_usage_seconds_total{a} 4.0 1700000010000" in lines
    assert f"container_memory_working_set_bytes{a} 1.048576e+06 1700000010000" in lines
    assert f"container_start_time_seconds{a} 1.7e+09" in lines
    assert 'pod_cpu_usage_seconds_total{namespace="shop",pod="web"} 4.5 1700000010000' in lines
    assert "node_memory_working_set_bytes 3.145728e+06 1700000010000" in lines
    assert "resource_scrape_error 0.0" in lines
