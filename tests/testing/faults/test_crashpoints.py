"""Crash-point exploration with a small operator that makes two writes."""

import sys
from pathlib import Path

import pytest

from minik8s.testing import endstate

COPIER = [sys.executable, "-P", Path(__file__).with_name("copier.py")]
on_cluster = pytest.mark.cluster(nodes=0, faults=True)


@pytest.fixture
def explore(cluster, namespace):
    def scenario():
        cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "labels": {"source": "x"}}})
        cluster.wait_for("configmap/a", lambda found: found["metadata"]["labels"]["copied"], 120)

    cluster.wait_for("configmap/kube-root-ca.crt", timeout=120)
    return lambda *flags, **how: cluster.faults.explore_crashes(
        [*COPIER, namespace, *flags], scenario, settle=0.1, **how
    )


@on_cluster
def test_an_idempotent_operator_passes_every_crash_point_and_the_cluster_is_restored(cluster, explore):
    assert explore() == [(1, "create ConfigMap a-copy", ""), (2, "patch ConfigMap a", "")]
    assert [found["metadata"]["name"] for found in cluster.list("configmaps")] == ["kube-root-ca.crt"]


@on_cluster
def test_a_duplicate_after_a_crash_is_reported_with_its_write_and_a_diff(explore):
    with pytest.raises(AssertionError) as failure:
        explore("--generate", timeout=0)
    report = str(failure.value)
    assert report.startswith("1 of 2 crash points end wrong.\n\nKilled after write 1, create ConfigMap")
    assert "/a-copy*: 2 instead of 1" in report
    assert report.endswith("To repeat: pass write='create ConfigMap a-copy*'")


@on_cluster
def test_a_write_is_chosen_by_name_and_a_run_that_fails_before_it_is_not_called_a_crash(cluster, namespace):
    runs = []

    def scenario():
        runs.append(1)
        assert len(runs) <= 3, "out of patience"
        cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "labels": {"source": "x"}}})
        cluster.wait_for("configmap/a", lambda found: found["metadata"]["labels"]["copied"], 120)

    with pytest.raises(AssertionError, match="1 of 1 crash points") as failure:
        cluster.faults.explore_crashes([*COPIER, namespace], scenario, settle=0.1, write="patch ConfigMap a")
    assert "Without any crash, in a run that never came to 'patch ConfigMap a'" in str(failure.value)
    assert "Killed" not in str(failure.value)


@on_cluster
def test_an_operator_that_exits_is_reported_with_its_output(cluster):
    with pytest.raises(AssertionError, match=r"(?s)without any crash.*exited with code 1.*no config"):
        cluster.faults.explore_crashes([sys.executable, "-c", "raise SystemExit('no config')"], lambda: None)


def test_end_states_ignore_uids_times_versions_and_generated_names():
    def state(suffix, digit, data="x"):
        uid = "-".join(digit * size for size in (8, 4, 4, 4, 12))
        metadata = {"generateName": "a-", "name": f"a-{suffix}", "uid": uid, "resourceVersion": digit}
        owner = {"metadata": {"name": "b"}, "status": {"child": f"a-{suffix}", "at": f"2030-01-0{digit}T00:00:00Z"}}
        return [{"metadata": metadata, "data": {"k": data}}, owner]

    assert endstate.render(state("xxxxx", "1")) == endstate.render(reversed(state("zzzzz", "2")))
    assert endstate.render(state("xxxxx", "1")) != endstate.render(state("xxxxx", "1", data="y"))
