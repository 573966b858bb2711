"""Checks that every request of a component has passed RBAC and the node authorizer."""

import re

from tests.e2e.running import record

#: Tests of the shared cluster are denied on purpose, as users and service accounts of their own.
_COMPONENT_DENIED = re.compile(r'forbidden: User "(minik8s:|system:(?!anonymous|serviceaccount:(?!kube-system:)))')


def assert_none(cluster):
    """Fail if the logs of a native cluster show that a component was denied.

    Two denials are expected. As upstream, a kubelet may read a pod's dependencies before it learns that the pod is
    gone. And a component may upload spans before it learns that tracing is off.
    """
    assert "--authorization-mode=Node,RBAC" in record(cluster.home, "apiserver-0").command
    for log in cluster.home.logs.glob("*.log"):
        expected = ["no relationship found", "/debug/tracing/spans"]
        if log.name.startswith("apiserver"):  # other tests borrow a node's identity, so go by the kubelets' own logs
            expected.append('User "system:node:')
        lines = [line for line in log.read_text().splitlines() if not any(text in line for text in expected)]
        refused = [line for line in lines if _COMPONENT_DENIED.search(line)]
        assert not refused, f"a component was denied, in {log.name}: " + "\n".join(refused)
