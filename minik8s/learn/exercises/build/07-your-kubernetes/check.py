import asyncio
import json

from minik8s.apimachinery import meta
from minik8s.cluster.operations.store import snapshots
from minik8s.cluster.providers.registry import provider_of
from minik8s.learn.lab import Lab, Unmet


async def _ask_for_leader(lab: Lab) -> str:
    for member in provider_of(lab.home).data.members():
        async with snapshots.store(lab.home, member) as store:
            status = await store.json("POST", "/v3/maintenance/status", body={})
        if status.get("leader") == status["header"]["member_id"]:
            return member
    raise Unmet("The store has no leader.")


def _await_answers(lab: Lab, pods: set[str]) -> None:
    """Send requests to the Service until each of these pods has answered."""
    silent = set(pods)

    def visit() -> None:
        silent.discard(json.loads(lab.request("shop/?json"))["pod"])
        lab.expect(not silent, f"No request has reached {', '.join(sorted(silent))}.")

    lab.until(visit)


def _survivors(lab: Lab, count: int) -> set[str]:
    pods = [pod for pod in lab.list("pods", "app=shop") if pod["spec"].get("nodeName") == "node-1"]
    ready = {meta.name(pod) for pod in pods if meta.condition_is_true(pod, "Ready")}
    lab.expect(len(ready) >= count, f"The shop has {len(ready)} ready on node-1.")
    return ready


def check_serves(lab: Lab) -> None:
    """The shop answers from both nodes."""
    pods = lab.ready_pods("deployment/shop")
    lab.require(len({pod["spec"]["nodeName"] for pod in pods}) == 2, "Its pods are on one node.")
    _await_answers(lab, set(map(meta.name, pods)))


def check_bad_day(lab: Lab) -> None:
    """The store's leader and node-2 are killed. The shop answers, and grows by a pod."""
    leader = asyncio.run(_ask_for_leader(lab))
    scale = {"metadata": {"name": "shop"}, "spec": {"replicas": 3}}
    lab.mk8s("cordon", "node-2")  # the node controller would close it too, but only after a minute
    lab.mk8s("partition", "node-2")  # so that it stays away, although its processes are restarted
    try:
        lab.reboot("node-2")
        lab.kill(leader)
        _await_answers(lab, lab.until(lambda: _survivors(lab, 1)))
        lab.until(lambda: lab.call("PUT", "/apis/apps/v1/namespaces/default/deployments/shop/scale", scale))
        _await_answers(lab, lab.until(lambda: _survivors(lab, 2)))
    finally:
        lab.mk8s("partition", "--heal", "node-2")
    lab.mk8s("uncordon", "node-2")


def check_recovers(lab: Lab) -> None:
    """Both come back, and all three pods answer."""
    for pod in lab.ready_pods("deployment/shop", 3):
        lab.request(f"{pod['status']['podIP']}:8080")
    lab.expect(lab.status().healthy, "The cluster has not recovered.")
