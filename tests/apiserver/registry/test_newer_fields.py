"""What the API server itself does with label keys, node hints, failure policies and volume phase times."""

from tests.apiserver.registry.made import changed, create, refusals, strategy_of

META = {"name": "a", "namespace": "default"}
CONTAINERS = [{"name": "c", "image": "i:1"}]
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def with_term(metadata, **term):
    weighted = {"weight": 1, "podAffinityTerm": {"topologyKey": "k", "labelSelector": {}, **term}}
    spec = {"containers": CONTAINERS, "affinity": {"podAntiAffinity": {PREFERRED: [weighted]}}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {**metadata, "labels": {"a": "1", "b": "2"}}, "spec": spec}


def test_label_keys_are_merged_into_the_selector_once():
    generated = {"generateName": "a-", "namespace": "default"}
    pod = create(with_term(generated, matchLabelKeys=["a", "absent"], mismatchLabelKeys=["b"]))
    strategy_of(pod).before_create(pod)  # as after a name collision
    term = pod["spec"]["affinity"]["podAntiAffinity"][PREFERRED][0]["podAffinityTerm"]
    assert term["labelSelector"]["matchExpressions"] == [
        {"key": "a", "operator": "In", "values": ["1"]},
        {"key": "b", "operator": "NotIn", "values": ["2"]},
    ]


def test_match_label_key_already_in_the_selector_is_rejected():
    [cause] = refusals(with_term(META, matchLabelKeys=["a"], labelSelector={"matchLabels": {"a": "1"}}))
    assert cause.endswith("exists in both matchLabelKeys and labelSelector")


def test_node_hints_are_validated():
    endpoints = [{"addresses": ["10.0.0.1"], "hints": {"forNodes": [{"name": "n"}, {"name": "n"}]}}]
    body = {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": META, "addressType": "IPv4"}
    assert refusals({**body, "endpoints": endpoints}) == ['endpoints[0].hints.forNodes[1].name: Duplicate value: "n"']


def test_a_pod_condition_pattern_defaults_to_true_in_jobs_and_cron_jobs():
    rules = [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]
    template = {"spec": {"containers": CONTAINERS, "restartPolicy": "Never"}}
    spec = {"template": template, "podFailurePolicy": {"rules": rules}}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": META, "spec": spec}
    cron_job = {**job, "kind": "CronJob", "spec": {"schedule": "@daily", "jobTemplate": {"spec": spec}}}
    for stored in (create(job), create(cron_job)["spec"]["jobTemplate"]):
        assert stored["spec"]["podFailurePolicy"]["rules"][0]["onPodConditions"][0]["status"] == "True"


def test_a_volume_records_when_its_phase_last_changed():
    spec = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/a"}}
    old = create({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "a"}, "spec": spec})
    created, long_ago = old["status"]["lastPhaseTransitionTime"], "2001-01-01T00:00:00Z"
    old["status"]["lastPhaseTransitionTime"] = long_ago

    def time_after(status):
        new = changed(old, "status", status)
        strategy_of(old).before_status_update(new, old)
        return new["status"]["lastPhaseTransitionTime"]

    assert time_after({"phase": "Pending"}) == long_ago
    assert time_after({"phase": "Available"}) >= created > long_ago
