"""The enforcer follows pods one by one: its rules equal those computed from scratch, for less work."""

import random

import pytest

from minik8s.apimachinery.selectors import from_label_selector
from minik8s.proxy.policies.dns import ClusterDns
from minik8s.proxy.policies.enforcer import Enforcer
from minik8s.proxy.policies.selection import Pod, PodIndex
from tests.proxy.policies.cluster import NAMESPACES, NODE, pod, policy
from tests.security.growth import steps_of, superlinear


class Node:
    """An enforcer that syncs only if it has been triggered, and keeps its decisions."""

    def __init__(self, policies, pods):
        self.policies = policies
        self.enforcer = Enforcer(None, NODE, dns=ClusterDns("10.96.0.10", "10.244.0.0/16"))
        self.enforcer._backend = self
        for name, labels in NAMESPACES.items():
            self.enforcer.namespace_changed({"metadata": {"name": name, "labels": labels}})
        for each in pods:
            self.enforcer.pod_changed(each)
        self.sync()

    async def write(self, decisions):
        self.decisions = decisions

    def sync(self):
        if self.enforcer._triggered.is_set():
            self.enforcer._triggered.clear()
            with pytest.raises(StopIteration):
                self.enforcer._write(self.policies).send(None)
        return self.decisions


def labelled(namespace, name, ip, node, **labels):
    made = pod(namespace, name, ip, nodeName=node)
    made["metadata"]["labels"] = labels
    return made


def some_labels(chance):
    return {key: chance.choice("12") for key in "abc" if chance.random() < 0.6}


def some_selector(chance):
    operator = chance.choice(["In", "NotIn", "Exists", "DoesNotExist"])
    values = chance.sample("12", chance.randint(1, 2)) if "In" in operator else []
    expressions = [{"key": chance.choice("ab"), "operator": operator, "values": values}]
    return {
        "matchLabels": {key: chance.choice("12") for key in chance.sample("ab", chance.randrange(2))},
        "matchExpressions": chance.choice([[], expressions]),
    }


def some_rule(chance, field):
    peers = [
        {"podSelector": some_selector(chance)},
        {"podSelector": some_selector(chance), "namespaceSelector": chance.choice([{}, {"matchLabels": {"ns": "z"}}])},
        {"ipBlock": {"cidr": "10.244.0.0/28"}},
    ]
    return {field: chance.sample(peers, chance.randrange(3)), "ports": [{"port": chance.choice([53, "serve-80"])}]}


@pytest.mark.parametrize("seed", range(12))
def test_following_pods_gives_the_rules_of_a_fresh_start(seed):
    chance = random.Random(seed)
    policies = [
        policy({"podSelector": some_selector(chance), direction: [some_rule(chance, field)]}, chance.choice("xz"))
        for direction, field in [("ingress", "from"), ("egress", "to")] * 2
    ]
    pods = {}
    node = Node(policies, [])
    for _ in range(80):
        key = chance.choice("xz"), chance.choice("abcd")
        old = pods.pop(key, None)
        if old and chance.random() < 0.2:
            node.enforcer.pod_deleted(old)
        else:
            keeps_ip = old and chance.random() < 0.7
            ip = old["status"]["podIP"] if keeps_ip else chance.choice(["", *(f"10.244.0.{i}" for i in range(1, 30))])
            pods[key] = labelled(*key, ip, NODE if key[1] == "a" else "there", **some_labels(chance))
            if chance.random() < 0.2:
                pods[key]["spec"]["containers"][0]["ports"].pop(0)
            node.enforcer.pod_changed(pods[key])
        assert node.sync() == Node(policies, pods.values()).decisions


def test_the_index_selects_what_a_scan_selects():
    chance = random.Random(1)
    pods = [Pod(chance.choice("xy"), str(i), some_labels(chance), "", "") for i in range(40)]
    index = PodIndex(pods)
    for selector in (from_label_selector(some_selector(chance)) for _ in range(100)):
        scanned = [each for each in pods if each.namespace == "x" and selector.matches(each.labels)]
        assert index.select("x", selector) == scanned


def applications(count, on_this_node):
    """Each application has two pods, and a policy that admits the next one."""

    def app(i):
        return {"matchLabels": {"app": str(i)}}

    policies = [
        policy({"podSelector": app(i), "ingress": [{"from": [{"podSelector": app(i + 1)}]}]}) for i in range(count)
    ]
    nodes = [NODE if i < 2 * on_this_node else "there" for i in range(2 * count)]
    return policies, [labelled("x", str(i), f"10.244.0.{i + 1}", node, app=str(i // 2)) for i, node in enumerate(nodes)]


def test_a_sync_is_linear_in_policies_and_pods():
    assert superlinear(lambda count: lambda: Node(*applications(count, count)), 20) == []


def test_a_change_that_no_rule_depends_on_costs_the_same_in_any_cluster():
    def steps(count):
        node = Node(*applications(count, 1))
        changed = labelled("x", "2", "10.244.0.3", "there", app="1", unused="label")
        return steps_of(lambda: (node.enforcer.pod_changed(changed), node.sync())).total()

    assert steps(10) == steps(100)
