"""What a client sees of each fault, who is spared, and who may switch faults on."""

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.apifaults import FaultClient
from tests.testing.faults.api import api as api
from tests.testing.faults.api import config_map, names, watching

pytestmark = pytest.mark.cluster(nodes=0, faults=True)


def test_a_held_event_and_those_behind_it_arrive_in_order_on_release(cluster, api):
    with watching(api) as events, cluster.faults.hold("ConfigMap", nth=2) as held:
        cluster.apply(*map(config_map, "abc"))
        assert names(events, 1) == ["a"]
        held.wait(120)
        assert [(fault.fault, fault.client, fault.name) for fault in cluster.faults.log] == [
            ("hold", "my-operator", "b")
        ]
        held.release()
        assert names(events, 2) == ["b", "c"]


def test_a_closed_watch_resumes_without_losing_an_event(cluster, api):
    cluster.faults.close_watch("configmaps", name="b")
    with watching(api) as events:
        cluster.apply(*map(config_map, "ab"))
        [seen] = events
    with watching(api, seen["object"]["metadata"]["resourceVersion"]) as events:
        assert names(events, 1) == ["b"]


def test_an_expired_watch_gets_410_instead_of_the_deletion(cluster, api):
    cluster.faults.expire_watch("ConfigMap", verb="DELETED")
    with watching(api) as events:
        cluster.apply(config_map("a"))
        cluster.delete("configmap/a")
        assert [(event["type"], event["object"].get("code")) for event in events] == [("ADDED", None), ("ERROR", 410)]


def test_the_second_write_is_applied_but_answered_with_a_timeout(cluster, api):
    cluster.faults.timeout(verb="write", nth=2)
    assert [api.post("configmaps", json=config_map(name)).status_code for name in "aabc"] == [201, 409, 504, 201]
    assert cluster.get("configmap/b")


def test_a_throttled_request_has_retry_after_and_no_effect(cluster, api):
    cluster.faults.throttle("ConfigMap", verb="create", times=2)
    responses = [api.post("configmaps", json=config_map("a")) for _ in range(3)]
    assert [(r.status_code, r.headers.get("retry-after")) for r in responses] == [(429, "1"), (429, "1"), (201, None)]


def test_a_conflict_is_a_real_change_and_spares_unconditional_writes(cluster, api):
    [stored] = cluster.apply(config_map("a", k="1"))
    rule = cluster.faults.conflict("ConfigMap")
    with watching(api) as events:
        assert api.put("configmaps/a", json=config_map("a", k="1")).is_success
        assert not rule.fired
        assert api.put("configmaps/a", json={**stored, "data": {"k": "2"}}).status_code == 409
        newer = next(events)["object"]
    assert newer["data"] == {"k": "1"}
    assert api.put("configmaps/a", json={**newer, "data": {"k": "2"}}).is_success


def test_only_reads_at_resource_version_zero_are_stale(cluster, api):
    for value in "12":
        cluster.apply(config_map("a", k=value))
    assert api.get("configmaps").is_success  # a consistent list waits until the watch cache has both
    cluster.faults.stale_read("ConfigMap", times=10)
    assert api.get("configmaps/a").json()["data"] == {"k": "2"}
    assert api.get("configmaps/a?resourceVersion=0").json()["data"] == {"k": "1"}
    listed = api.get("configmaps?resourceVersion=0&limit=500").json()
    assert listed["items"][0]["data"] == {"k": "1"}
    with watching(api, listed["metadata"]["resourceVersion"]) as events:
        assert next(events)["object"]["data"] == {"k": "2"}


def test_a_rule_spares_the_fixture_other_kinds_and_other_clients(cluster, api):
    rules = [cluster.faults.throttle("Secret"), cluster.faults.throttle(client="another"), cluster.faults.timeout()]
    cluster.apply(config_map("a"))
    cluster.kubectl("create", "configmap", "b")
    assert api.get("configmaps/a").is_success
    assert [rule.fired for rule in rules] == [0, 0, 0]


def test_a_seed_gives_the_same_faults_again(cluster, api):
    def statuses(seed):
        cluster.faults.random(seed)
        return [api.put("configmaps/a", json=config_map("a", k=str(n))).status_code for n in range(60)]

    cluster.apply(config_map("a"))
    first = statuses(1)
    assert {200, 504} <= set(first) <= {200, 429, 504}
    assert len(cluster.faults.log) == sum(status != 200 for status in first)
    assert statuses(1) == first != statuses(2)


@pytest.mark.parametrize(
    ("match", "message"),
    [({"verb": "get"}, "timeout cannot apply to get"), ({"nth": 0}, "nth"), ({"kinds": "Pod"}, "kinds")],
)
def test_an_invalid_rule_is_rejected(cluster, match, message):
    with pytest.raises(ValueError, match=message):
        cluster.faults.timeout(**match)


@pytest.mark.parametrize(("method", "path"), [("GET", ""), ("PUT", ""), ("POST", "/rules"), ("DELETE", "/rules/1")])
def test_only_an_administrator_controls_faults(cluster, api, method, path):
    response = api.request(method, f"{cluster.url}/debug/faults{path}", json={}, headers={"impersonate-user": "jo"})
    assert response.status_code == 403


@pytest.mark.cluster(nodes=0)
def test_an_ordinary_cluster_has_no_faults(cluster, httpx_client, request):
    if request.config.getoption("--mk8s-faults"):
        pytest.skip("every cluster of this run has them")
    assert httpx_client.put("/debug/faults", json={"seed": "1"}).status_code == 404
    with pytest.raises(ClusterError, match=r"faults=True"):
        FaultClient(cluster.home)
