"""Streaming lists and late events under faults, and the choice of random faults."""

import asyncio
import json
from itertools import islice

import pytest

from minik8s.cluster.operations.apifaults import FaultClient
from tests.testing.faults.api import api, config_map, names, watching

__all__ = ["api"]
pytestmark = pytest.mark.cluster(nodes=0, faults=True)
STREAM = {
    "watch": 1,
    "sendInitialEvents": "true",
    "allowWatchBookmarks": "true",
    "resourceVersionMatch": "NotOlderThan",
}


def configure(cluster, spare=("mk8s",), **rates):
    cluster.faults.clear()  # its first use would reset the faults
    asyncio.run(FaultClient(cluster.home).configure("1", spare, rates=rates))


def stream(api, count=None, **params):
    """Return the type, name and value of a watch's first ``count`` events, or of all. It selects the labelled maps."""
    with api.stream("GET", "configmaps", params={"labelSelector": "mine", **params}) as response:
        events = [json.loads(line) for line in islice(response.iter_lines(), count)]
    found = [(event["type"], event["object"]) for event in events]
    return [(kind, body["metadata"].get("name"), body.get("data", {}).get("k")) for kind, body in found]


def mine(name, value="1"):
    return {**config_map(name, k=value), "metadata": {"name": name, "labels": {"mine": "yes"}}}


def test_a_streaming_list_gets_one_random_fault_at_most_at_its_end(cluster, api):
    cluster.apply(*map(mine, "abc"))
    configure(cluster, close=1)
    assert stream(api, **STREAM) == [("ADDED", name, "1") for name in "abc"]
    assert [(fault.fault, fault.verb) for fault in cluster.faults.log] == [("close", "list")]


def test_the_objects_that_a_plain_watch_begins_with_get_no_random_faults(cluster, api):
    cluster.apply(*map(mine, "ab"))
    configure(cluster, close=1)
    with api.stream("GET", "configmaps", params={"watch": 1, "labelSelector": "mine"}) as response:
        events = map(json.loads, response.iter_lines())
        assert names(events, 2) == ["a", "b"]
        cluster.apply(mine("c"))
        assert list(events) == []


@pytest.mark.parametrize(
    ("change", "event"),
    [
        (lambda cluster: cluster.apply(mine("a", "2")), ("MODIFIED", "a", "2")),
        (lambda cluster: cluster.apply(mine("b")), ("ADDED", "b", "1")),
        (lambda cluster: cluster.delete("configmap/a"), ("DELETED", "a", "1")),
    ],
    ids=["update", "create", "delete"],
)
def test_a_stale_streaming_list_is_followed_by_the_change_that_it_lacks(cluster, api, change, event):
    [first] = cluster.apply(mine("a"))
    change(cluster)
    api.get("configmaps")  # the watch cache has the change
    cluster.faults.stale_read("ConfigMap", times=2, seconds=0)
    for version in ("0", first["metadata"]["resourceVersion"]):
        seen = stream(api, 3, **STREAM, resourceVersion=version)
        assert seen == [("ADDED", "a", "1"), ("BOOKMARK", None, None), event]


def test_a_streaming_list_is_never_older_than_the_client_allows(cluster, api):
    cluster.apply(mine("a"))
    [latest] = cluster.apply(mine("a", "2"))
    rule = cluster.faults.stale_read("ConfigMap", times=2)
    for version in ("", latest["metadata"]["resourceVersion"]):
        assert stream(api, 1, **STREAM, resourceVersion=version) == [("ADDED", "a", "2")]
    assert not rule.fired


def test_delays_do_not_add_up(cluster, api):
    """If they did, 76 s would pass between the second event and the last."""
    version = api.get("configmaps").json()["metadata"]["resourceVersion"]
    wanted = [f"m{number:02}" for number in range(40)]
    cluster.apply(*map(config_map, wanted))
    cluster.faults.delay("ConfigMap", seconds=2, times=40)
    with watching(api, version) as events:
        assert sorted(names(events, 40)) == wanted
    times = [fault.seconds for fault in cluster.faults.log]
    assert len(times) == 40
    assert times[1] - times[0] > 1
    assert times[-1] - times[1] < 38


def test_only_the_chosen_kinds_strike_and_a_user_can_be_spared(cluster, api):
    configure(cluster, timeout=1)
    assert api.post("configmaps", json=config_map("a")).status_code == 504
    configure(cluster, delay=1)
    assert api.post("configmaps", json=config_map("b")).status_code == 201
    configure(cluster, spare=["kubernetes-admin"], throttle=1)
    assert api.get("configmaps").status_code == 200
