"""The built-in Ingress controller counts as a pod of the controller that it stands in for."""

from typing import cast

import pytest

from minik8s.api.policies import standins
from minik8s.kubeclient.informer import Informer
from minik8s.proxy.policies.enforcer import Enforcer, _strip_to_class
from tests.proxy.policies.chains import Listed
from tests.proxy.policies.cluster import NODE, passes, pod, policy

CONTROLLER = "10.64.0.10"
NGINX = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress-nginx"}}}


def ingress(name):
    return _strip_to_class({"metadata": {"name": "web"}, "spec": {"ingressClassName": name}})


def labelled(name):
    return {"namespaceSelector": {}, "podSelector": {"matchLabels": {"app.kubernetes.io/name": name}}}


@pytest.mark.parametrize(
    ("used", "classes", "peer", "is_admitted"),
    [
        (ingress("nginx"), [], NGINX, True),
        (ingress("nginx"), [], {"namespaceSelector": {}}, True),
        (ingress("nginx"), [], {"namespaceSelector": {"matchLabels": {"name": "ingress-nginx"}}}, True),
        (ingress("nginx"), [], labelled("ingress-nginx"), True),
        (_strip_to_class({"metadata": {"annotations": {standins.CLASS_ANNOTATION: "nginx"}}}), [], NGINX, True),
        (ingress("traefik"), [], labelled("traefik"), True),
        (ingress("traefik"), [], NGINX, False),
        (ingress("nginx"), [], {"podSelector": {}}, False),
        (ingress("nginx"), ["nginx"], NGINX, False),
        (ingress("standard"), ["standard"], {"namespaceSelector": {}}, False),
    ],
)
async def test_rule_admits_the_controller_while_it_stands_in(used, classes, peer, is_admitted, monkeypatch):
    written = []

    async def write(decisions):
        written.append(decisions.isolation)

    enforcer = Enforcer(cast(Informer, Listed()), NODE)
    monkeypatch.setattr(enforcer._backend, "write", write)
    enforcer.pod_changed(pod("x", "a", "10.244.0.1"))
    enforcer.stand_ins_changed(standins.active([used], [{"metadata": {"name": each}} for each in classes]), CONTROLLER)
    await enforcer._write([policy({"ingress": [{"from": [peer]}]})])
    assert passes(written[0], CONTROLLER, "10.244.0.1") == is_admitted
