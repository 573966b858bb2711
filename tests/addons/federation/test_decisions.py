"""The other pure parts: policy selection, dependencies, overrides, copies, summed status, and member credentials."""

import base64

import pytest

from minik8s.addons.federation import copies, dependencies, overrides
from minik8s.addons.federation import status as status_module
from minik8s.addons.federation.clusters import Streak
from minik8s.addons.federation.kinds import Kind, Ref, is_propagatable
from minik8s.addons.federation.selection import best_policy
from minik8s.apimachinery import meta, names
from minik8s.cli.cmd.rollout import _stateful_set_progress
from minik8s.kubeclient import ConfigError
from minik8s.kubeclient.federation import member_config
from tests.addons.federation.objects import cluster, config_map, job, named, override, policy, selector, workload

WEB = workload(labels={"app": "web"})


def test_policies_rank_by_priority_then_precision_then_name():
    ranked = [
        policy(selector(WEB), name="z", priority=1),
        policy(selector(WEB, name="web"), name="y"),
        policy(selector(WEB, labelSelector={"matchLabels": {"app": "web"}}), name="x"),
        policy(selector(WEB), name="a"),
        policy(selector(WEB), name="b"),
    ]
    others = [policy(selector(WEB, name="db"), priority=9), policy(selector(config_map()), priority=9)]
    for start, expected in enumerate(ranked):
        assert best_policy([*others, *reversed(ranked[start:])], WEB) is expected
    assert best_policy(others, WEB) is None


def test_binding_names_are_valid_and_distinct():
    refs = [
        Ref(Kind("", "Service"), "n", "web"),
        Ref(Kind("serving.knative.dev", "Service"), "n", "web"),
        *(Ref(Kind("rbac.authorization.k8s.io", "Role"), "n", name) for name in ("a:b", "a-b", ":ü", "x" * 253)),
    ]
    found = [ref.binding_name for ref in refs]
    assert found[0] == "web-service"
    assert len(set(found)) == len(refs)
    assert not any(map(names.dns1123_subdomain, found))


def test_cluster_local_system_objects_are_never_propagated():
    token = named("v1", "Secret", "t", type="kubernetes.io/service-account-token")
    credentials = named("v1", "Secret", "east")
    credentials["metadata"]["namespace"] = "federation-system"
    owned = job()
    owned["metadata"]["ownerReferences"] = [{"controller": True}]
    own = [token, credentials, owned, config_map("kube-root-ca.crt"), named("v1", "Service", "kubernetes")]
    assert not any(map(is_propagatable, [*own, named("v1", "Pod", "p")]))
    assert is_propagatable(WEB)


def test_dependencies_are_references_and_services_that_select_the_pods():
    pod = {
        "serviceAccountName": "sa",
        "imagePullSecrets": [{"name": "pull"}],
        "initContainers": [{"envFrom": [{"secretRef": {"name": "init"}}]}],
        "container": {"env": [{"name": "A", "value": "1"}, {"valueFrom": {"configMapKeyRef": {"name": "env"}}}]},
        "volumes": [
            {"projected": {"sources": [{"configMap": {"name": "projected"}}, {"downwardAPI": {}}]}},
            {"persistentVolumeClaim": {"claimName": "data"}},
        ],
    }
    services = [
        named("v1", "Service", name, spec=spec)
        for name, spec in {
            "ours": {"selector": {"app": "web"}},
            "other": {"selector": {"app": "db"}},
            "bare": {},
        }.items()
    ]
    assert {f"{kind.name}/{name}" for kind, name in dependencies.find(workload(**pod), services)} == {
        *("ConfigMap/env", "ConfigMap/projected", "Secret/init", "Secret/pull"),
        *("PersistentVolumeClaim/data", "ServiceAccount/sa", "Service/ours"),
    }


@pytest.mark.parametrize(
    ("image", "component", "operator", "value", "expected"),
    [
        ("nginx", "Registry", "replace", "mirror.example", "mirror.example/nginx"),
        ("team/app:1", "Registry", "add", "mirror.example", "mirror.example/team/app:1"),
        ("host:5000/team/app:1", "Registry", "remove", "", "team/app:1"),
        ("host:5000/app", "Tag", "replace", "2", "host:5000/app:2"),
        ("localhost/app:1", "Repository", "replace", "new", "localhost/new:1"),
        ("app:1@sha256:ab", "Tag", "replace", "2", "app:2"),
        ("app@sha256:ab", "Registry", "replace", "m.example", "m.example/app@sha256:ab"),
        ("app:1", "Tag", "add", "-arm", "app:1-arm"),
    ],
)
def test_image_components_are_overridden(image, component, operator, value, expected):
    assert overrides.override_image(image, {"component": component, "operator": operator, "value": value}) == expected


def test_the_more_precise_override_wins_and_other_members_are_untouched():
    def label(value):
        return {"labelsOverrider": [{"operator": "add", "value": {"zone": value}}]}

    policies = [
        override("east", selector(WEB, name="web"), name="a", **label("named")),
        override("east", name="b", **label("all")),
    ]
    assert meta.labels(overrides.apply(WEB, policies, cluster("east"))) == {"app": "web", "zone": "named"}
    assert meta.labels(overrides.apply(WEB, policies, cluster("west"))) == {"app": "web"}


@pytest.mark.parametrize(
    "path", ["/metadata/name", "/metadata/namespace", "/kind", "/metadata", "/metadata/labels", "/spec", "/no/such"]
)
def test_an_override_that_breaks_the_object_is_an_error(path):
    broken = override("east", plaintext=[{"path": path, "operator": "replace", "value": "x"}])
    with pytest.raises(overrides.OverrideError, match="OverridePolicy local: "):
        overrides.apply(WEB, [broken], cluster("east"))


def test_a_headless_service_stays_headless_and_a_claim_loses_its_volume():
    service = named("v1", "Service", "db", spec={"clusterIP": "None", "clusterIPs": ["None"], "ipFamilies": ["IPv6"]})
    assert copies.prune(service, None)["spec"] == {"clusterIP": "None"}
    claim = named("v1", "PersistentVolumeClaim", "data", spec={"volumeName": "pv-1"}, status={"phase": "Bound"})
    claim["metadata"]["annotations"] = {
        "volume.kubernetes.io/selected-node": "n",
        "pv.kubernetes.io/bind-completed": "yes",
    }
    pruned = copies.prune(claim, None)
    assert (pruned["spec"], meta.annotations(pruned), "status" in pruned) == ({}, {}, False)


def test_an_update_keeps_the_members_labels_and_drops_those_removed_in_the_hub():
    def copy_of(labels):
        manifest = copies.prune(workload(labels=labels), 1)
        copies.stamp(manifest, WEB, "hub")
        return manifest

    live = copy_of({"kept": "1", "dropped": "1"})
    live["metadata"]["labels"]["theirs"] = "1"
    assert set(meta.labels(copies.merge(copy_of({"kept": "2"}), live))) == {
        "kept",
        "theirs",
        "federation.minik8s.io/hub",
    }


def test_a_stalled_rollout_in_one_member_shows_in_the_hub():
    template = {**WEB, "metadata": {"generation": 3}, "status": {"observedGeneration": 2}}
    stalled = {"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded", "message": "timed out"}
    copies = {
        "east": {**WEB, "status": {"replicas": 2}},
        "west": {**WEB, "status": {"replicas": 1, "conditions": [stalled]}},
    }
    summed = {"status": status_module.aggregate(template, copies, current=False)}
    assert (summed["status"]["replicas"], summed["status"]["observedGeneration"]) == (3, 2)
    assert meta.get_condition(summed, "Progressing")["message"] == "west: timed out"
    assert not meta.condition_is_true(summed, "Available")


def stateful_set(replicas, rolling_update, **status):
    spec = {"replicas": replicas, "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": rolling_update}}
    status = {"readyReplicas": replicas, "updateRevision": "new", "observedGeneration": 1, **status}
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"generation": 2},
        "spec": spec,
        "status": status,
    }


@pytest.mark.parametrize("rolling_update", [None, {"partition": 0}])
@pytest.mark.parametrize("total", [2, 4], ids=["duplicated", "divided"])
def test_a_stateful_sets_rollout_ends_only_when_it_has_in_every_member(rolling_update, total):
    template = stateful_set(total, rolling_update)
    finished = stateful_set(2, rolling_update, updatedReplicas=2, currentRevision="new")
    halfway = stateful_set(2, rolling_update, updatedReplicas=1, currentRevision="old")

    def is_done(west):
        status = status_module.aggregate(template, {"east": finished, "west": west}, current=True)
        return _stateful_set_progress({**template, "status": status})[1]

    assert not is_done(halfway)
    assert is_done(finished)


def test_readiness_changes_only_after_an_unbroken_streak():
    streak = Streak(failure_threshold=10, success_threshold=4)
    probes = [(0, False), (8, False), (9, True), (11, False), (19, False), (21, False)]
    assert [streak.settles(True, healthy, now) for now, healthy in probes] == [False, False, True, False, False, True]
    assert [streak.settles(False, True, now) for now in (23, 25, 27)] == [False, False, True]


def test_a_members_secret_is_never_read_as_a_kubeconfig():
    member = {"spec": {"apiEndpoint": "https://127.0.0.1:1"}}

    def secret(**values):
        return named("v1", "Secret", "east", data={k: base64.b64encode(v.encode()).decode() for k, v in values.items()})

    extra = {"kubeconfig": "users: [{user: {exec: {command: 'false'}}}]", "tokenFile": "token.txt"}
    config = member_config(member, secret(token="abc", **extra))
    assert (config.token, config.token_file, config.files, config.again) == ("abc", "", (), None)
    with pytest.raises(ConfigError, match="has no token"):
        member_config(member, secret(**extra))
