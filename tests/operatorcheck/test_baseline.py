"""The comparison ignores what varies between undisturbed runs, and nothing else."""

from base64 import b64encode

import pytest

from minik8s.operatorcheck.baseline import Baseline
from minik8s.operatorcheck.harm import is_harmless
from tests.operatorcheck.states import obj, state


def differences(undisturbed, found, **how):
    return [each.text for each in Baseline([[run] for run in undisturbed]).differences(0, found, **how)]


def test_a_pod_on_another_node_with_another_token_volume_is_the_same():
    def pod(node, suffix, image="a"):
        spec = {"nodeName": node, "volumes": [{"name": f"kube-api-access-{suffix}"}], "containers": [{"image": image}]}
        status = {"hostIP": node, "phase": "Running", "startTime": suffix}
        return state(obj("Pod", "p", {"labels": {"topology.kubernetes.io/zone": node}}, spec=spec, status=status))

    usual = [pod("one", "xxxxx")] * 3
    assert differences(usual, pod("two", "zzzzz")) == []
    assert differences(usual, pod("one", "xxxxx", "b")) == ['Pod ns/p: spec.containers[0].image is "b" instead of "a"']


def test_a_password_is_ignored_and_another_value_of_its_secret_is_reported_but_never_shown():
    def secret(password, user="YQ=="):
        return state(obj("Secret", "s", data={"password": password, "user": user}))

    usual = [secret("MQ=="), secret("Mg==")]
    assert differences(usual, secret("Mw==")) == []
    assert differences(usual, secret("Mw==", "Yg==")) == [
        "Secret ns/s: data.user is <hidden> instead of <another value>"
    ]


def test_a_varying_value_must_still_be_there():
    usual = [state(obj("Secret", "s", data={"password": value})) for value in ("MQ==", "Mg==")]
    assert differences(usual, state(obj("Secret", "s"))) == ["Secret ns/s: data.password is absent instead of <hidden>"]


@pytest.mark.parametrize("metadata", [{"generateName": "w-"}, {}], ids=["generated", "made up by the operator"])
def test_random_names_are_counted_and_masked_wherever_they_occur(metadata):
    def workers(*suffixes):
        made = [obj("ConfigMap", f"w-{suffix}", metadata) for suffix in suffixes]
        return state(*made, obj("Widget", "a", status={"first": f"see w-{suffixes[0]}"}))

    usual = [workers("aaaaa", "bbbbb"), workers("ccccc", "ddddd")]
    assert differences(usual, workers("eeeee", "fffff")) == []
    assert differences(usual, workers("eeeee", "fffff", "ggggg")) == ["ConfigMap ns/w-*: 3 instead of 2"]


def test_random_keys_of_a_map_are_ignored():
    def notes(key, **more):
        return state(obj("Widget", "a", status={"tokens": {key: 1}, **more}))

    usual = [notes("abc"), notes("xyz")]
    assert differences(usual, notes("qrs")) == []
    assert differences(usual, notes("qrs", error="x")) == ['Widget ns/a: status.error is "x" instead of absent']


def test_conditions_and_finalizers_may_come_in_any_order():
    def widget(order):
        conditions = [{"type": name, "status": name} for name in order]
        return state(obj("Widget", "a", {"finalizers": list(order)}, status={"conditions": conditions}))

    assert differences([widget("ab")], widget("ba")) == []


def test_a_missing_and_a_leaked_object_of_any_kind_are_reported():
    found = differences([state(obj("Secret", "data"))], state(obj("Service", "leak")))
    assert found == ["Secret ns/data is missing", "Service ns/leak should not exist"]


def test_a_lasting_object_must_not_be_recreated_but_a_helper_and_a_duplicate_may():
    claim = obj("PersistentVolumeClaim", "data")
    helper = obj("Pod", "helper")
    first, second = (obj("ConfigMap", f"c-{suffix}", {"generateName": "c-"}) for suffix in ("aaaaa", "bbbbb"))
    usual = [state(claim, first, deleted=[helper])]
    assert differences(usual, state(claim, first, deleted=[helper, helper, second])) == []
    assert differences(usual, state(claim, first, deleted=[claim])) == [
        "PersistentVolumeClaim ns/data was deleted and created again"
    ]


def test_a_skipped_replacement_is_wrong_unless_the_operator_missed_events():
    old = obj("Pod", "p")
    usual = [state(obj("Pod", "p"), before=[old], deleted=[old])]
    assert differences(usual, state(old, before=[old])) == ["Pod ns/p was not replaced, as it is without a fault"]
    assert differences(usual, state(old, before=[old]), saw_all=False) == []


def test_what_a_built_in_controller_derives_counts_only_if_the_operator_writes_it():
    owner = {"ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "s", "controller": True}]}
    pod = obj("Pod", "s-0", owner)
    assert differences([state(pod)], state(pod, deleted=[pod])) == []
    assert differences([state(pod)], state(pod, deleted=[pod], written=[pod])) == [
        "Pod ns/s-0 was deleted and created again"
    ]


def test_a_later_undisturbed_run_can_clear_a_difference():
    def coin(side):
        return state(obj("Widget", "a", status={"coin": side}))

    baseline = Baseline([[coin("heads")]] * 3)
    assert baseline.differences(0, coin("tails"))
    baseline.learn(0, coin("tails"))
    assert not baseline.differences(0, coin("tails"))


def test_what_the_cluster_adds_to_kube_system_counts_only_if_the_operator_writes_it():
    account = obj("ServiceAccount", "pod-garbage-collector", {"namespace": "kube-system"})
    assert differences([state()], state(account)) == []
    assert differences([state()], state(account, written=[account]))


def test_random_values_that_are_always_equal_must_be_equal():
    def login(password, copy=None):
        secret = obj("Secret", "server", data={"password": b64encode(password.encode()).decode()})
        return state(secret, obj("ConfigMap", "client", data={"password": copy or password}))

    usual = [login("first-password"), login("second-password")]
    assert differences(usual, login("third-password")) == []
    assert differences(usual, login("third-password", "fourth-password")) == [
        "ConfigMap ns/client: data.password differs from data.password of Secret ns/server; "
        "without a fault they are equal"
    ]


@pytest.mark.parametrize("form", ["2030-01-01T00:00:0{}Z", "189345600{}", "hollow-{}", "240.1.0.{}"])
def test_times_nodes_and_addresses_may_be_equal_by_chance(form):
    def widget(first, second):
        return state(obj("Widget", "a", status={"first": form.format(first), "second": form.format(second)}))

    assert differences([widget(1, 1), widget(2, 2)], widget(3, 4)) == []


def test_derived_pods_that_every_undisturbed_run_replaces_must_be_replaced():
    owner = {"ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "s", "controller": True}]}
    old = obj("Pod", "s-0", owner)
    replaced = state(obj("Pod", "s-0", owner), before=[old], deleted=[old])
    kept = state(old, before=[old])
    assert differences([replaced], kept) == ["Pod ns/s-0 was not replaced, as it is without a fault"]
    assert differences([replaced, kept], kept) == []


@pytest.mark.parametrize("key", ["kopf.zalando.org/create_fn", "x.io/last-handled-configuration", "x.io/touch-dummy"])
def test_a_frameworks_bookkeeping_is_ignored(key):
    noted = obj("Widget", "a", {"annotations": {key: "{}"}}, status={"kopf": {"progress": {"retries": 1}}})
    assert differences([state(obj("Widget", "a"))], state(noted)) == []


def conditions(**statuses):
    return {"conditions": [{"type": name, "status": status} for name, status in statuses.items()]}


@pytest.mark.parametrize(
    ("usual", "status", "harmless"),
    [
        (conditions(Ready="True", Progressing="False"), conditions(Ready="True"), True),
        (conditions(Ready="True"), conditions(Ready="True", Degraded="False"), True),
        (conditions(Ready="True"), conditions(Ready="True", Degraded="True"), False),
        (conditions(Progressing="False"), conditions(Progressing="True"), False),
        ({}, conditions(Ready="False"), False),
        ({}, {"error_count": 1}, False),
        ({}, {"resumeBlocked": True}, False),
        ({"create_fn": {"ok": 1}}, {}, False),
        ({}, {"lastFailureTime": "2024-01-01T00:00:00Z"}, True),
        ({}, {"unavailable": 1}, False),
        ({"members": ["a", "b"], "peers": "a,b"}, {"members": ["b", "a"], "peers": "b,a"}, True),
        ({"members": ["a", "b"]}, {"members": ["b", "b"]}, False),
        ({"ready": 12}, {"ready": 21}, False),
    ],
)
def test_a_status_may_show_which_way_the_operator_took(usual, status, harmless):
    baseline = Baseline([[state(obj("Widget", "a", status=usual))]])
    found = baseline.differences(0, state(obj("Widget", "a", status=status)))
    assert found
    assert is_harmless(found) == harmless


def test_the_result_of_a_kopf_handler_may_appear_only_after_a_fault():
    handled = {"annotations": {"kopf.zalando.org/last-handled-configuration": "{}"}}
    baseline = Baseline([[state(obj("Widget", "a", handled, status={"create_fn": 1}))]])
    found = baseline.differences(0, state(obj("Widget", "a", handled, status={"create_fn": 1, "resume_fn": 1})))
    assert found
    assert is_harmless(found)


def test_kopfs_progress_is_ignored_under_any_prefix():
    annotations = {"x.io/create_fn": '{"started":"2024-01-01T00:00:00","retries":1}'}
    assert differences([state(obj("Widget", "a"))], state(obj("Widget", "a", {"annotations": annotations}))) == []


def test_a_deletion_that_still_waits_for_a_finalizer_is_beyond_repair():
    usual = state(obj("PersistentVolumeClaim", "data"))
    dying = state(obj("PersistentVolumeClaim", "data", {"deletionTimestamp": "now"}))
    worst = Baseline([[usual]]).differences(0, dying)[0]
    assert (worst.text, worst.can_heal) == ("PersistentVolumeClaim ns/data is being deleted", False)
    assert differences([usual, dying], dying) == []


def test_later_steps_are_added_without_forgetting_what_varies_in_the_earlier_ones():
    def holding(value):
        return state(obj("ConfigMap", "c", data={"key": value}))

    baseline = Baseline([[holding("a")]] * 2)
    baseline.learn(0, holding("b"))
    baseline.extend([[holding("a"), holding("later")]] * 2)
    assert baseline.differences(0, holding("c")) == []
    assert [each.path for each in baseline.differences(1, holding("c"))] == ["data.key"]


def test_what_the_operator_has_failed_to_write_comes_before_its_consequences():
    workload = obj("StatefulSet", "a")
    usual = state(obj("PersistentVolume", "a"), workload, written=[workload])
    assert differences([usual], state()) == ["StatefulSet ns/a is missing", "PersistentVolume ns/a is missing"]


def test_an_object_from_a_pool_may_stand_in_for_one_with_a_fixed_name():
    def pooled(suffix):
        return obj("Pod", f"pool-{suffix}", {"generateName": "pool-"})

    def claim(name):
        return obj("Claim", "a", status={"pod": name})

    baseline = Baseline([[state(pooled("aaaaa"), obj("Pod", "a"), claim("a"))]])
    assert is_harmless(baseline.differences(0, state(pooled("bbbbb"), pooled("ccccc"), claim("pool-bbbbb"))))
    assert not is_harmless(baseline.differences(0, state(pooled("bbbbb"), claim("pool-bbbbb"))))
    assert not is_harmless(baseline.differences(0, state(pooled("bbbbb"), obj("Pod", "b"), claim("a"))))
    assert not is_harmless(baseline.differences(0, state(*map(pooled, ("bbbbb", "ccccc", "ddddd")), claim("a"))))
