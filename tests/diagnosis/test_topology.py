"""The edges that the dashboard's map draws."""

from unittest import mock

from minik8s.diagnosis.facts import store
from minik8s.diagnosis.topology import read_topology
from tests.diagnosis.memory import Memory, Objects, flat, gateway, http_route, ingress, pod, service, workload


async def edges(*objects):
    with mock.patch.object(store, "Reader", Memory):
        topology = await read_topology(Objects(flat(objects)), "shop")
    return {f"{source} {relation} {target}" for source, target, relation in topology.arrows}


async def test_traffic_and_ownership_both_lead_to_every_pod():
    deployment = workload()
    replicas = workload("ReplicaSet", owner=deployment)
    pods = [pod(name=name, labels={"app": "web"}, owner=replicas) for name in "ab"]
    assert await edges(gateway(), http_route(), service(), deployment, replicas, pods) == {
        "gateway/edge routes httproute/web",
        "httproute/web routes service/web",
        "service/web selects pod/a",
        "service/web selects pod/b",
        "deployment/web owns replicaset/web",
        "replicaset/web owns pod/a",
        "replicaset/web owns pod/b",
    }


async def test_a_route_leads_to_objects_that_do_not_exist():
    assert await edges(ingress(backend="retired"), http_route(parents=["gone"], backends=[])) == {
        "ingress/web routes service/retired",
        "gateway/gone routes httproute/web",
    }


async def test_a_service_without_pods_points_at_the_workload_that_it_is_for():
    assert await edges(service(pods=[]), workload(replicas=0)) == {"service/web intends deployment/web"}
