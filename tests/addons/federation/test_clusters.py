"""Federation across three real clusters, through ``mk8s`` and the API."""

import base64
import contextlib
import functools
import json
import re
import signal
import socket

import pytest
import yaml

from minik8s.apimachinery import meta
from minik8s.cli.federation.access import grant
from minik8s.cli.federation.local import purge_warning
from minik8s.diagnosis import survey
from minik8s.kubeclient import ApiError, TransportError
from minik8s.kubeclient.federation import HUB_LABEL, JOB_MANAGER, NAMESPACE, TEMPLATE_UID
from tests import waiting
from tests.addons.federation.objects import (
    DIVIDED,
    config_map,
    database,
    job,
    named,
    only,
    override,
    policy,
    selector,
    weighted,
    workload,
)
from tests.conftest import REPOSITORY
from tests.findings import SETTLING_SECONDS

pytestmark = pytest.mark.cluster

eventually = functools.partial(
    waiting.eventually,
    timeout=120,
    interval=0.05,
    ignoring=(AttributeError, KeyError, TypeError, ApiError, TransportError),
)


def pods(site, app="web"):
    """Count the running pods of an application; -1 while it has pods in any other state."""
    found = site.all("pods", f"app={app}")
    return len(found) if all(meta.condition_is_true(p, "Ready") and not meta.is_deleting(p) for p in found) else -1


def await_spread(sites, east, west, reference="deployment/web"):
    """Wait until the members run exactly these numbers of pods, the hub runs none, and the template shows the sum."""

    def spread():
        template, app = sites.hub.find(reference), reference.partition("/")[2]
        status = template["status"]
        summed = status["observedGeneration"] == template["metadata"]["generation"] and status["readyReplicas"]
        return summed == east + west and [pods(site, app) for site in sites] == [0, east, west]

    eventually(spread, f"{east} pods in east and {west} in west")


def await_condition(site, reference, type_, reason):
    def holds():
        found = meta.get_condition(site.find(reference), type_)
        return found["reason"] == reason and found

    return eventually(holds, f"{reference} has {type_} with reason {reason}")


def await_policy(sites, new):
    sites.hub.put(new)
    reference = f"pp/{meta.name(new)}"
    eventually(lambda: meta.condition_is_true(sites.hub.find(reference), "Accepted"), f"{reference} is accepted")


def assert_no_finding(site):
    answer = site.loop.run(survey(site.client, site.namespace))
    assert answer.object_count
    assert answer.healthy, answer.text()


def test_join_is_idempotent_and_stores_only_a_service_account_token(sites):
    hub = sites.hub
    before = hub.find("cluster/east")
    assert "already a member" in hub.federation("join", "east").stdout
    assert hub.find("cluster/east")["metadata"]["generation"] == before["metadata"]["generation"]
    stored = hub.loop.run(hub.client.resource("v1", "secrets").get("east", NAMESPACE))["data"]
    assert set(stored) == {"token", "caBundle"}
    claims = base64.urlsafe_b64decode(base64.b64decode(stored["token"]).split(b".")[1] + b"==")
    assert json.loads(claims)["sub"].startswith(f"system:serviceaccount:{NAMESPACE}:")
    assert not (sites.east.home.run / "federation.pid").exists()
    for arguments, why in (
        (["hub"], "cannot be its own member"),
        (["again", f"--cluster-kubeconfig={sites.east.home.kubeconfig}"], "already the member east"),
        (["nowhere"], "no local cluster 'nowhere'"),
    ):
        refused = hub.federation("join", *arguments, check=False)
        assert (refused.returncode, why in refused.stderr) == (1, True), refused.stderr


@pytest.mark.root  # each pod needs an address of its own
def test_why_finds_nothing_wrong_with_the_example(sites):
    sites.hub.put(*yaml.safe_load_all((REPOSITORY / "examples/10-federation.yaml").read_text()))
    await_spread(sites, 4, 2)
    for site in sites:
        waiting.holds(functools.partial(assert_no_finding, site), SETTLING_SECONDS, interval=1)


def test_the_example_is_spread_overridden_edited_repaired_and_deleted(sites):
    hub, east, west = sites
    example = list(yaml.safe_load_all((REPOSITORY / "examples/10-federation.yaml").read_text()))
    container = example[-1]["spec"]["template"]["spec"]["containers"][0]
    container |= {"args": ["exec sleep 3600"], "readinessProbe": None}  # pods may share the machine's ports
    example[-1]["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = 0
    example[-1]["spec"]["replicas"] = 3
    hub.put(*example)
    await_spread(sites, 2, 1)
    assert [site.find("configmap/web")["data"]["GREETING"] for site in sites] == ["Hello", "Hello", "Howdy"]
    assert west.find("secret/web")["data"] == hub.find("secret/web")["data"]
    eventually(lambda: hub.find("rb/web-deployment")["status"]["summary"] == "east:2/2,west:1/1")

    rows = [line.split()[:3] for line in hub.federation("get", "deploy", "-l", "app=web").stdout.splitlines()]
    assert rows == [["NAME", "CLUSTER", "READY"], ["web", "east", "2/2"], ["web", "west", "1/1"]]
    items = json.loads(hub.federation("get", "nodes", "-A", "-o", "json").stdout)["items"]
    assert [meta.annotations(node)["federation.minik8s.io/cluster"] for node in items] == ["east", "west"]

    allocated = east.find("service/web")["spec"]
    hub.patch("v1", "services", "web", {"metadata": {"labels": {"edited": "yes"}}})
    hub.patch("v1", "configmaps", "web", {"data": {"GREETING": "Hi"}})
    eventually(lambda: meta.labels(east.find("service/web"))["edited"], "the Service is edited")
    eventually(lambda: east.find("configmap/web")["data"] == {"GREETING": "Hi"}, "the ConfigMap is edited")
    assert east.find("service/web")["spec"] == allocated

    east.patch("v1", "configmaps", "web", {"data": {"STRAY": "1"}})
    east.patch("apps/v1", "deployments", "web", {"spec": {"replicas": 1}})
    west.delete("secret/web")
    eventually(lambda: east.find("configmap/web")["data"] == {"GREETING": "Hi"} and west.find("secret/web"), "repair")
    eventually(lambda: east.find("deployment/web")["spec"]["replicas"] == 2, "the replicas are repaired")

    hub.patch("apps/v1", "deployments", "web", {"spec": {"replicas": 4, "minReadySeconds": 1}})
    await_spread(sites, 3, 1)
    assert west.find("deployment/web")["spec"]["minReadySeconds"] == 1

    hub.delete("deployment/web")
    copies = [(site, kind) for site in (east, west) for kind in ("deployments", "configmaps", "secrets", "services")]
    eventually(lambda: not any(site.all(kind, HUB_LABEL) for site, kind in copies) and not hub.all("rb"), "clean-up")


def test_a_running_workload_is_taken_over_outlives_its_policy_and_is_handed_back(sites):
    hub, web = sites.hub, workload(replicas=2)
    hub.put(web)
    eventually(lambda: len(hub.all("pods")) == 2, "the hub has its own pods")
    hub.put(policy(selector(web), placement=DIVIDED))
    await_spread(sites, 1, 1)
    hub.delete("pp/spread")
    eventually(lambda: "policy" not in hub.find("rb/web-deployment")["spec"], "the binding has no policy")
    await_spread(sites, 1, 1)
    hub.delete("rb/web-deployment")
    eventually(lambda: [len(site.all("pods")) for site in sites] == [2, 0, 0], "the pods are back in the hub")


def test_a_template_that_a_foreign_controller_runs_in_the_hub_is_not_doubled(sites):
    hub, web = sites.hub, workload()
    await_policy(sites, policy(selector(web)))
    [stored] = hub.put(web)
    await_spread(sites, 1, 1)
    child = workload("theirs", 0, "ReplicaSet")
    child["metadata"]["ownerReferences"] = [meta.controller_reference(stored)]

    def contested():  # do what upstream's Deployment controller would
        hub.put(child)
        hub.patch("apps/v1", "deployments", "web", {"status": {"unavailableReplicas": 7}}, subresource="status")
        return meta.get_condition(hub.find("rb/web-deployment"), "Scheduled")["reason"] == "RunsInHub"

    eventually(contested, "the add-on gives way")
    eventually(lambda: not sites.east.find("deployment/web") and not sites.west.find("deployment/web"), "withdrawal")


def test_an_existing_object_is_neither_adopted_nor_deleted_unless_the_policy_says_so(sites):
    hub, east, west = sites
    east.make_namespace()
    east.put(config_map("kept", owner="east"), config_map("taken", owner="east"))
    hub.put(policy(selector(config_map())), config_map("kept", owner="hub"), config_map("taken", owner="hub"))
    for name in ("kept", "taken"):
        failure = await_condition(hub, f"rb/{name}-configmap", "FullyApplied", "ApplyFailed")
        assert failure["message"].startswith("east: a ConfigMap of this name already exists")
    eventually(lambda: west.find("configmap/kept"), "the other member gets its copy")
    hub.delete("configmap/kept")
    eventually(lambda: not west.find("configmap/kept"), "the copy is deleted")
    hub.put(policy(selector(config_map(), name="taken"), name="migrate", conflictResolution="Overwrite"))
    eventually(lambda: east.find("configmap/taken")["data"] == {"owner": "hub"}, "the take-over")
    assert east.find("configmap/kept")["data"] == {"owner": "east"}


def test_objects_that_inherit_the_labels_of_a_copy_are_left_alone(sites):
    hub, east, _ = sites
    hub.put(policy(selector(config_map())), config_map("parent"), config_map("last"))
    eventually(lambda: east.find("configmap/parent") and east.find("configmap/last"), "the copies")
    parent = east.find("configmap/parent")["metadata"]
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "parent", "uid": parent["uid"], "controller": True}
    owned = {"annotations": parent["annotations"], "ownerReferences": [owner]}
    children = {"labelled": {}, "owned": owned, "namesake": owned}
    for name, metadata in children.items():
        child = config_map(name, owner="east")
        child["metadata"] |= {"labels": parent["labels"], **metadata}
        east.put(child)
    hub.put(config_map("namesake", owner="hub"))
    failure = await_condition(hub, "rb/namesake-configmap", "FullyApplied", "ApplyFailed")
    assert "is not a copy" in failure["message"]
    hub.delete("configmap/last")
    eventually(lambda: not east.find("configmap/last"), "a real copy is deleted")
    assert [east.find(f"configmap/{name}")["data"] for name in children] == [{"owner": "east"}] * 3


def test_mistakes_in_policies_are_reported_and_leave_the_copies_alone(sites):
    hub, settings = sites.hub, config_map(color="red")
    hub.put(
        policy(selector(settings), selector(named("v1", "Pod", "")), selector(named("x.example/v1", "Y", ""))), settings
    )
    message = await_condition(hub, "pp/spread", "Accepted", "UnsupportedSelector")["message"]
    assert "a Pod would also run in the hub" in message
    assert "no kind Y in x.example/v1" in message
    await_condition(hub, "rb/settings-configmap", "FullyApplied", "FullyApplied")
    hub.put(override("east", plaintext=[{"path": "/data/colour", "operator": "remove"}]))
    failure = await_condition(hub, "rb/settings-configmap", "FullyApplied", "ApplyFailed")
    assert "east: OverridePolicy local: cannot remove /data/colour" in failure["message"]
    assert sites.east.find("configmap/settings")["data"] == {"color": "red"}
    with pytest.raises(Exception, match="weight"):
        hub.put(policy(selector(settings), name="zero", placement=weighted(east=0)))
    for mistake, why in (
        (override("east", imageOverrider=[{"component": "Tag", "operator": "replace"}]), "need a value"),
        (override("east", plaintext=[{"path": "/data/color", "operator": "add"}]), "value: Required"),
        (
            policy(selector(settings, labelSelector={"matchExpressions": [{"key": "a", "operator": "In"}]})),
            "values must",
        ),
    ):
        with pytest.raises(Exception, match=why):
            hub.put(mistake)
    hub.put(policy(selector(settings), placement={"clusterAffinity": {"exclude": ["eats"]}}))
    assert await_condition(hub, "pp/spread", "Accepted", "UnknownCluster")["message"] == "not a member: eats"


def test_a_stateful_set_is_divided_and_a_job_runs_once(sites):
    hub, east, west = sites
    db = workload("db", 2, "StatefulSet", {"tier": "db"})
    hub.put(job("early"))
    expression = {"key": "tier", "operator": "In", "values": ["db"]}
    selectors = selector(db, labelSelector={"matchExpressions": [expression]}), selector(job())
    await_policy(sites, policy(*selectors, placement=DIVIDED))
    stored_db, stored_job, unselected = hub.put(db, job(completions=2), workload("local", 0, "StatefulSet"))
    assert ["minik8s.io/managed-by" in meta.labels(one) for one in (stored_db, unselected)] == [True, False]
    assert stored_job["spec"]["managedBy"] == JOB_MANAGER
    await_spread(sites, 1, 1, "statefulset/db")
    eventually(lambda: meta.condition_is_true(hub.find("job/once"), "Complete"), "the Job completes")
    assert hub.find("job/once")["status"]["succeeded"] == 2
    assert sorted(len(site.all("pods", "app=once")) for site in sites) == [0, 0, 2]
    await_condition(hub, "rb/early-job", "Scheduled", "RunsInHub")
    assert [east.find("job/early"), west.find("job/early")] == [None, None]


def test_replicas_of_a_killed_member_move_and_none_is_doubled_after_its_return(sites):
    hub, east, west = sites
    web, doomed = (
        workload(replicas=3, container={"envFrom": [{"configMapRef": {"name": "settings"}}]}),
        named("v1", "Secret", "x"),
    )
    hub.put(policy(selector(web), selector(doomed), placement=weighted(east=2, west=1), propagateDeps=True))
    hub.put(config_map(a="1"), doomed, web)
    await_spread(sites, 2, 1)
    eventually(lambda: east.find("secret/x"))
    settings = meta.uid(east.find("configmap/settings"))

    east.kill_supervision()
    for name in east.home.processes_recorded():
        east.record(name).kill(signal.SIGKILL)
    eventually(lambda: pods(west) == 3 and hub.find("rb/web-deployment")["status"]["summary"] == "east:lost,west:3/3")
    eventually(lambda: hub.find("deployment/web")["status"]["readyReplicas"] == 3)
    partial = hub.federation("get", "pods", check=False)
    assert (partial.returncode, partial.stdout.count(" west ")) == (1, 3)
    assert "member east did not answer" in partial.stderr
    assert "--force" in hub.federation("unjoin", "east", check=False).stderr

    hub.delete("secret/x")
    eventually(lambda: not hub.find("rb/x-secret"), "the hub has no trace of the Secret")
    hub.down()
    with socket.socket() as squatter:  # east has to come back on another port
        squatter.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        with contextlib.suppress(OSError):  # a concurrent test's cluster may have it already
            squatter.bind(("127.0.0.1", east.spec.port("apiserver-0")))
            squatter.listen()
        for site in (hub, east):
            site.up()
            site.connect(site.loop)
    await_spread(sites, 2, 1)
    eventually(lambda: not east.find("secret/x"), "what was deleted during the outage is deleted in east")
    assert meta.uid(east.find("configmap/settings")) == settings
    eventually(hub.healthy, "mk8s status finds the hub and its add-on healthy")


def test_unjoin_refuses_to_strand_a_workload_and_rebalance_moves_it(sites):
    hub, _, west = sites
    selectors = selector(database()), selector(workload())
    hub.put(policy(*selectors, placement=only("west")), database(whenDeleted="Delete"), workload())
    await_spread(sites, 0, 1, "statefulset/db")
    await_spread(sites, 0, 1)
    refused = hub.federation("unjoin", "west", check=False).stderr
    assert f"statefulset/db -n {hub.namespace}: has its volumes there" in refused
    assert f"deployment/web -n {hub.namespace}: its only copy" in refused
    assert not meta.is_deleting(hub.find("cluster/west"))
    hub.put(policy(*selectors, placement=only("east")))
    await_spread(sites, 1, 0)
    assert "statefulset.apps/db rebalanced: west:1 -> east:1" in hub.federation("rebalance", "sts/db").stdout
    await_spread(sites, 1, 0, "statefulset/db")
    eventually(lambda: not west.find("statefulset/db"), "the old copy is deleted")
    assert not meta.owner_references(west.find("pvc/data-db-0"))


def test_join_adopts_the_copies_of_a_former_hub_and_removes_its_account(sites):
    hub, east, _ = sites
    former, left = "0123abcd-0000", config_map(owner="former")
    left["metadata"] |= {"labels": {HUB_LABEL: former}, "annotations": {TEMPLATE_UID: "gone"}}
    east.make_namespace()
    [left] = east.put(left)
    east.loop.run(grant(east.client, former))
    hub.put(policy(selector(left)), config_map(owner="hub"))
    failure = await_condition(hub, "rb/settings-configmap", "FullyApplied", "ApplyFailed")
    assert "mk8s federation join east --adopt 0123abcd" in failure["message"]
    mistyped = hub.federation("join", "east", "--adopt=0123abce", check=False)
    assert (mistyped.returncode, "in the member: 0123abcd" in mistyped.stderr) == (1, True)
    assert "adopted 1 copies" in hub.federation("join", "east", "--adopt=0123abcd").stdout
    eventually(lambda: east.find("configmap/settings")["data"] == {"owner": "hub"}, "the copy is updated")
    assert meta.uid(east.find("configmap/settings")) == meta.uid(left)
    assert east.find("clusterrolebinding/federation-hub-0123abcd") is None
    assert "its members (east, west)" in purge_warning(hub.home)


def test_unjoin_moves_the_replicas_and_removes_copies_and_access(sites):
    hub, _, west = sites
    hub.put(policy(selector(workload()), placement=DIVIDED), workload(replicas=2))
    await_spread(sites, 1, 1)
    hub.federation("unjoin", "west")
    try:
        assert [hub.find("cluster/west"), west.find("deployment/web")] == [None, None]
        await_spread(sites, 2, 0)
        tokens = west.client.resource("v1", "secrets")
        eventually(lambda: not west.loop.run(tokens.list(NAMESPACE))["items"], "the token is deleted")
    finally:
        hub.federation("join", "west")
    await_spread(sites, 1, 1)


def test_forced_unjoin_of_a_silent_member_says_how_to_delete_its_copies(sites):
    hub, _, west = sites
    hub.put(policy(selector(config_map())), config_map(a="1"))
    eventually(lambda: west.find("configmap/settings"))
    west.record("apiserver-0").kill(signal.SIGSTOP)
    try:
        advice = hub.federation("unjoin", "west", "--force", "--timeout=1s").stderr
        assert hub.find("cluster/west") is None
    finally:
        west.record("apiserver-0").kill(signal.SIGCONT)
        hub.federation("join", "west")
    assert re.search(rf"mk8s delete \S*configmaps\S* -A -l {HUB_LABEL}=", advice), advice
