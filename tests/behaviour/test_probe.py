"""The probe with which ``doctor`` proves a running cluster."""

import contextlib
import signal
import time

import pytest

from minik8s.apimachinery import meta
from minik8s.cluster.operations import probe
from minik8s.cluster.operations.probe import objects
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home
from minik8s.testing.cluster import KubectlError
from tests.waiting import stretched

PROBES = "minik8s.io/doctor"


@pytest.fixture
def provider(cluster, deployment_name, monkeypatch, tmp_path):
    if deployment_name == "compose":
        for name, value in {**cluster.variables, "KUBECONFIG": str(cluster.folder / "kubeconfig")}.items():
            monkeypatch.setenv(name, value)
        return provider_of(Home("compose", tmp_path))
    return provider_of(cluster.home if cluster.own else Home(cluster.folder.name, cluster.folder.parent))


def run(provider, **options):
    """The machine's resolver is not the test's to ask."""
    return probe.run(provider, timeout=stretched(60), outside_names=False, **options)


def assert_leaves_nothing(cluster):
    assert cluster.list("namespaces", PROBES) == []
    cluster.wait_until(lambda: "mk8s-doctor-" not in cluster.kubectl("get", "persistentvolumes"), timeout=60)


@contextlib.contextmanager
def pod_policy(cluster, expression):
    """Admit only those pods of the probe that satisfy a CEL expression."""
    header = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "probe-test"}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    match = {"resourceRules": [rule], "objectSelector": {"matchExpressions": [{"key": PROBES, "operator": "Exists"}]}}
    policy = {"matchConstraints": match, "validations": [{"expression": expression, "message": "house rules"}]}
    binding = {"policyName": "probe-test", "validationActions": ["Deny"]}
    cluster.apply(
        {**header, "kind": "ValidatingAdmissionPolicy", "spec": policy},
        {**header, "kind": "ValidatingAdmissionPolicyBinding", "spec": binding},
    )
    offender = ("run", "offender", "--image=mk8s.local/host", f"--labels={PROBES}=x", "--dry-run=server")

    def is_refused():
        try:
            cluster.kubectl(*offender)
        except KubectlError as error:
            return "house rules" in str(error)
        return False

    try:
        cluster.wait_until(is_refused)
        yield
    finally:
        cluster.kubectl("delete", "validatingadmissionpolicybinding,validatingadmissionpolicy", "probe-test")
        cluster.wait_until(lambda: not is_refused())


def test_every_step_passes_beside_a_quota_and_a_default_deny_policy(cluster, provider, deployment_name):
    def restrict(result):
        """Do what a policy engine does to each new namespace."""
        if result.step != "write":
            return
        (name,) = (found["metadata"]["name"] for found in cluster.list("namespaces", PROBES))
        deny = {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}
        quota = {"hard": {"requests.cpu": "1", "requests.memory": "1Gi", "limits.cpu": "4", "limits.memory": "1Gi"}}
        cluster.apply(
            {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": deny},
            {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "quota"}, "spec": quota},
            namespace=name,
        )
        cluster.wait_for("resourcequota/quota", lambda found: found["status"]["used"], namespace=name)
        if "rootless" not in deployment_name:  # which has no subordinate ids, and so no pod that is not root
            cluster.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")

    report = run(provider, on_result=restrict)
    assert report.failure is None, str(report.failure)
    assert [result.step for result in report.skipped] == ["outside names"], report.skipped
    details = {result.step: result.detail for result in report.results}
    assert details["Service"] == "it answers across node-1, node-2"
    assert report.leftover == ""
    assert_leaves_nothing(cluster)


@pytest.mark.native_only
def test_refused_steps_are_skipped_and_an_abandoned_namespace_is_removed(cluster, provider, monkeypatch):
    monkeypatch.setattr(objects, "LIFETIME", 1)
    abandoned = cluster.apply(objects.namespace("mk8s-doctor-killed", needs_root=False))[0]
    cluster.wait_until(lambda: time.time() > meta.parse_time(abandoned["metadata"]["creationTimestamp"]) + 2)
    with pod_policy(cluster, "false"):
        report = run(provider)
    assert [result.step for result in report.results if result not in report.skipped] == ["write"]
    assert "house rules" in report.skipped[0].detail
    cluster.wait_until(lambda: not cluster.list("namespaces", PROBES), timeout=60)


@pytest.mark.native_only
def test_the_first_failure_ends_the_probe_and_says_what_it_saw(cluster, provider, monkeypatch):
    monkeypatch.setattr(objects, "_WRITE_AND_READ", "echo x >/dev/full")
    report = run(provider)
    assert [result.step for result in report.results] == ["write", "scheduling", "volume"]
    assert report.failure.detail.startswith("the pod for node-1 is Failed\nError: sh: ")
    cluster.wait_until(lambda: not cluster.list("namespaces", PROBES), timeout=60)


@pytest.mark.native_only
def test_ctrl_c_removes_the_probes_objects(cluster, provider):
    def interrupt(result):
        if result.step == "volume":
            signal.raise_signal(signal.SIGINT)

    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            run(provider, on_result=interrupt)
    finally:
        signal.signal(signal.SIGINT, previous)
    assert_leaves_nothing(cluster)
