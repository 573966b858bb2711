"""Validating and mutating admission policies on Deployments."""

from contextlib import contextmanager

import pytest

from minik8s.kubeclient import ApiError
from tests.apiserver.registry.made import workload

API = "admissionregistration.k8s.io/v1"
RULE = {"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["deployments"]}


@contextmanager
def bound(cluster, kind, spec, **binding):
    """Keep a policy in force for the test's namespace."""
    metadata = {"name": cluster.namespace}
    selector = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": cluster.namespace}}}
    policy_spec = {"matchConstraints": {"resourceRules": [RULE]}, **spec}
    binding_spec = {"policyName": cluster.namespace, "matchResources": selector, **binding}
    cluster.apply(
        {"apiVersion": API, "kind": kind, "metadata": metadata, "spec": policy_spec},
        {"apiVersion": API, "kind": f"{kind}Binding", "metadata": metadata, "spec": binding_spec},
    )
    cluster.sleep(5)
    yield
    cluster.delete(f"{kind}Binding/{cluster.namespace}")


def create(cluster, kind, replicas):
    obj = {**workload(kind, replicas=replicas), "metadata": {"generateName": "web-"}}
    return cluster.run(cluster.client.resource("apps/v1", f"{kind.lower()}s").create(obj, cluster.namespace))


def test_validating_policy_with_variables_denies_only_the_deployments_that_fail_it(cluster):
    spec = {
        "variables": [
            {"name": "replicas", "expression": "object.spec.replicas"},
            {"name": "odd", "expression": "variables.replicas % 2 == 1"},
        ],
        "validations": [
            # This message fails when it is evaluated, which must not keep the policy from denying.
            {"expression": "variables.replicas > 1", "messageExpression": "'too few: ' + object.spec.replicas"},
            {"expression": "variables.odd"},
            {"expression": f"namespaceObject.metadata.name == '{cluster.namespace}'"},
        ],
    }
    with bound(cluster, "ValidatingAdmissionPolicy", spec, validationActions=["Deny"]):
        for replicas, expression in ((1, "variables.replicas > 1"), (2, "variables.odd")):
            with pytest.raises(ApiError, match=f"failed expression: {expression}") as refused:
                create(cluster, "Deployment", replicas)
            assert refused.value.reason == "Invalid"
        assert create(cluster, "Deployment", 3)["spec"]["replicas"] == 3
        assert create(cluster, "ReplicaSet", 1)["spec"]["replicas"] == 1


def test_mutating_policy_changes_the_annotations_and_the_spec_of_a_deployment(cluster):
    expressions = (
        "Object{metadata: Object.metadata{annotations: {'a': 'b'}}}",
        "Object{spec: Object.spec{replicas: object.spec.replicas + 1}}",
    )
    mutations = [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": e}} for e in expressions]
    with bound(cluster, "MutatingAdmissionPolicy", {"mutations": mutations, "reinvocationPolicy": "Never"}):
        created = create(cluster, "Deployment", 1)
    assert (created["metadata"]["annotations"], created["spec"]["replicas"]) == ({"a": "b"}, 2)
