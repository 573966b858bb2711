"""Conversion of kubelet scrapes to PodMetrics and NodeMetrics."""

from typing import Any

import pytest

from minik8s.apiserver.usage import metrics, scrape
from minik8s.apiserver.usage.scrape import Scrape
from minik8s.util.world import MACHINE

BEGAN = 1_700_000_000


def told(at: int, *, cpu: float, started: int = BEGAN, container: str = "c") -> Scrape:
    """Build a scrape taken some seconds after the pod started, with ``cpu`` seconds of CPU time used."""
    names = f'{{container="{container}",namespace="shop",pod="web"}}'
    text = f"""# TYPE container_cpu_usage_seconds_total counter
container_cpu_usage_seconds_total{names} {cpu:e} {(BEGAN + at) * 1000}
container_memory_working_set_bytes{names} 1.048576e+07 {(BEGAN + at) * 1000}
container_start_time_seconds{names} {started:.3f}
node_cpu_usage_seconds_total {cpu * 3} {(BEGAN + at) * 1000}
node_memory_working_set_bytes 2097152 {(BEGAN + at) * 1000}
pod_cpu_usage_seconds_total{{namespace="shop",pod="web"}} {cpu}
"""
    return scrape.read(text.encode(), 0)


def pod(name: str = "web") -> dict[str, Any]:
    return {"metadata": {"name": name, "namespace": "shop", "labels": {"app": "web"}, "uid": "u"}}


def test_timestamp_follows_an_advanced_clock(monkeypatch) -> None:
    monkeypatch.setattr(MACHINE, "clock_offset", (86400.0,))
    found = metrics.of_pod(pod(), told(100, cpu=40), told(115, cpu=47.5))
    assert (found["timestamp"], found["window"]) == ("2023-11-15T22:15:15Z", "15s")


def test_half_a_cpu_is_reported_as_500m() -> None:
    found = metrics.of_pod(pod(), told(100, cpu=40), told(115, cpu=47.5))
    assert found == {
        "kind": "PodMetrics",
        "apiVersion": "metrics.k8s.io/v1beta1",
        "metadata": {
            "name": "web",
            "namespace": "shop",
            "labels": {"app": "web"},
            "creationTimestamp": "2023-11-14T22:15:15Z",
        },
        "timestamp": "2023-11-14T22:15:15Z",
        "window": "15s",
        "containers": [{"name": "c", "usage": {"cpu": "500m", "memory": "10Mi"}}],
    }
    node = metrics.of_node({"metadata": {"name": "node-1"}}, told(100, cpu=40), told(115, cpu=47.5))
    assert node is not None
    assert node["usage"] == {"cpu": "1500m", "memory": "2Mi"}


def test_a_container_that_has_just_started_is_measured_from_its_start() -> None:
    now = told(115, cpu=5, started=BEGAN + 105)
    for before in (Scrape(now.node, {}), told(100, cpu=40), told(100, cpu=1)):
        found = metrics.of_pod(pod(), before, now)
        assert found is not None
        assert (found["containers"][0]["usage"]["cpu"], found["window"]) == ("500m", "10s")


def test_no_metrics_are_reported_without_enough_samples() -> None:
    assert metrics.of_pod(pod("other"), told(100, cpu=40), told(115, cpu=41)) is None
    assert metrics.of_pod(pod(), told(100, cpu=40), told(100, cpu=40)) is None


@pytest.mark.parametrize("amount", ["1e999", "1e+999", "1.2.3", "e"])
def test_impossible_sample_values_are_rejected(amount: str) -> None:
    with pytest.raises(ValueError, match=r"convert|out of range"):
        scrape.read(f"node_cpu_usage_seconds_total {amount}\n".encode(), 0)


def test_malformed_metric_lines_are_skipped() -> None:
    text = (
        b'container_cpu_usage_seconds_total{container="../x",namespace="a",pod="b"} 1\nnode_cpu_usage_seconds_total x'
    )
    assert scrape.read(text, 0) == Scrape(scrape.Sample(), {})


def test_negative_exponents_are_parsed_but_negative_values_skipped() -> None:
    assert scrape.read(b"node_cpu_usage_seconds_total 5e-05\n", 0).node.cpu == 5e-05
    assert scrape.read(b"node_cpu_usage_seconds_total -1\n", 0).node.cpu == 0
