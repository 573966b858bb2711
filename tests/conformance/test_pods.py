"""Pods' generations and in-place resizes, through a kubelet."""

import pytest

from minik8s.apimachinery.meta import get_condition
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH
from tests.apiserver.registry.made import pod


def start(cluster, metadata=None, **spec):
    pods = cluster.client.resource("v1", "pods")
    cluster.run(pods.create({**pod(**spec), "metadata": {"name": "p", **(metadata or {})}}, cluster.namespace))
    cluster.wait_for("pod/p", "Ready")
    return pods


def patch(cluster, body, subresource=None):
    options = {"content_type": STRATEGIC_MERGE_PATCH, "subresource": subresource}
    return cluster.run(cluster.client.resource("v1", "pods").patch("p", body, cluster.namespace, **options))


def observed(cluster, generation):
    return cluster.wait_for("pod/p", lambda obj: obj["status"]["observedGeneration"] == generation)


def test_generation_counts_changes_of_the_spec_and_the_kubelet_observes_each(cluster):
    start(cluster, initContainers=[{"name": "i", "image": "i:1"}])
    for change, generation in [
        ({}, 1),
        ({"spec": {"tolerations": [{"operator": "Exists"}, *cluster.get("pod/p")["spec"]["tolerations"]]}}, 2),
        ({"spec": {"activeDeadlineSeconds": 5000}}, 3),
        ({"spec": {"containers": [{"name": "c", "image": "other:1"}]}}, 4),
        ({"spec": {"initContainers": [{"name": "i", "image": "i:2"}]}}, 5),
        ({"metadata": {"annotations": {"a": "b"}}}, 5),
        ({"metadata": {"generation": 1}}, 5),
    ]:
        assert patch(cluster, change)["metadata"]["generation"] == generation, change
        found = observed(cluster, generation)
    for kind in ("Initialized", "Ready", "ContainersReady", "PodScheduled"):
        assert get_condition(found, kind).get("observedGeneration") == 5, kind


def test_generation_starts_at_one_and_a_graceful_deletion_raises_it(cluster):
    pods = start(cluster, {"generation": 100})
    assert cluster.get("pod/p")["metadata"]["generation"] == 1
    assert cluster.run(pods.delete("p", cluster.namespace, grace_period_seconds=60))["metadata"]["generation"] == 2


def test_observed_generation_catches_up_with_a_burst_of_updates(cluster):
    start(cluster)
    for seconds in range(5000, 4901, -1):
        patch(cluster, {"spec": {"activeDeadlineSeconds": seconds}})
    assert observed(cluster, 100)["metadata"]["generation"] == 100


def sized(cpu="", memory="", cpu_limit="", memory_limit=""):
    kinds = {"requests": {"cpu": cpu, "memory": memory}, "limits": {"cpu": cpu_limit, "memory": memory_limit}}
    given = {kind: {name: amount for name, amount in amounts.items() if amount} for kind, amounts in kinds.items()}
    return {kind: amounts for kind, amounts in given.items() if amounts}


def guaranteed(cpu, memory):
    return sized(f"{cpu}m", f"{memory}Mi", f"{cpu}m", f"{memory}Mi")


def containers(resources):
    return [{"name": f"c{i}", "image": "i:1", "resources": each} for i, each in enumerate(resources)]


def assert_resized(cluster, generation, resources):
    """Wait as a client would, for the generation without a resize condition, and expect the new resources then."""

    def is_done(obj):
        conditions = [get_condition(obj, kind) for kind in ("PodResizePending", "PodResizeInProgress")]
        return obj["status"]["observedGeneration"] == generation and conditions == [None, None]

    statuses = cluster.wait_for("pod/p", is_done)["status"]["containerStatuses"]
    assert [status["resources"] for status in statuses] == resources
    assert [status.get("allocatedResources") for status in statuses] == [each.get("requests") for each in resources]
    assert not any(status["restartCount"] for status in statuses)


RESIZES = {
    "guaranteed-net-increase": ([guaranteed(20, 50)] * 3, [guaranteed(30, 60), guaranteed(30, 60), guaranteed(15, 45)]),
    "guaranteed-net-decrease": ([guaranteed(20, 50)] * 3, [guaranteed(25, 55), guaranteed(10, 40), guaranteed(10, 40)]),
    "guaranteed-mixed": ([guaranteed(20, 50)] * 3, [guaranteed(30, 50), guaranteed(10, 60), guaranteed(30, 60)]),
    "same-cgroup-values": ([sized("2m", cpu_limit="10m")], [sized("1m", cpu_limit="5m")]),
    "adds-requests-and-limits": (
        [{}, {}, sized("20m"), sized(memory="50Mi"), sized("20m", "50Mi"), sized("20m", "50Mi")],
        [
            guaranteed(20, 50),
            sized("20m", "50Mi"),
            sized("10m", "50Mi"),
            sized("20m", "60Mi"),
            sized("20m", "50Mi", "30m", "60Mi"),
            sized("20m", "50Mi"),
        ],
    ),
}


@pytest.mark.parametrize(("before", "after"), RESIZES.values(), ids=RESIZES)
def test_containers_are_resized_together_without_a_restart(cluster, before, after):
    start(cluster, containers=containers(before))
    patch(cluster, {"spec": {"containers": containers(after)}}, "resize")
    assert_resized(cluster, 2, after)


def test_resize_subresource_reads_and_replaces_the_pod(cluster):
    pods = start(cluster, containers=containers([guaranteed(20, 50)]))
    found = cluster.run(pods.get("p", cluster.namespace, subresource="resize"))
    found["spec"]["containers"][0]["resources"] = guaranteed(30, 60)
    cluster.run(pods.update(found, subresource="resize"))
    assert_resized(cluster, 2, [guaranteed(30, 60)])
    assert cluster.run(pods.get("p", cluster.namespace, subresource="resize")) == cluster.get("pod/p")
