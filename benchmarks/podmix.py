"""Generates the pods of a busy namespace from a seed: Deployments, StatefulSets, Jobs and single pods.

Most workloads are small and a few are large. Replicas share a template, and differ as real ones do: in names, nodes,
addresses, container IDs and times. The API server adds the rest: defaults, the token's volume and ``managedFields``.
"""

import asyncio
import random
import uuid
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import count, islice
from pathlib import Path
from typing import NamedTuple

from minik8s.apimachinery.meta import Object, utc_text
from minik8s.kubeclient import Client, Config

#: For each kind of owner: its share of the workloads in percent, and the sizes to choose from.
_WORKLOADS = {
    "ReplicaSet": (50, (1, 1, 2, 2, 2, 3, 3, 3, 5, 5, 10, 20, 60)),
    "StatefulSet": (12, (1, 3, 3, 3, 5, 9)),
    "Job": (20, (1, 1, 1, 1, 4, 16)),
    "": (18, (1,)),
}
_CONDITIONS = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
_WORDS = ("api", "auth", "billing", "cache", "cart", "feed", "index", "mail", "orders", "queue", "search", "web")
_NODES = 100
_IN_FLIGHT = 16
_FIRST_DAY = datetime(2026, 1, 1, tzinfo=UTC)


class Pod(NamedTuple):
    """A pod as ``manager`` creates it, and the status that its kubelet then reports."""

    manager: str
    manifest: Object
    status: Object


def pods(size: int, seed: int = 0) -> list[Pod]:
    rng = random.Random(seed)
    return list(islice((pod for number in count() for pod in _workload(rng, number)), size))


def fill(kubeconfig: Path, namespace: str, size: int) -> None:
    """Create the pods and report their statuses, as their controllers and kubelets would."""
    path = f"/api/v1/namespaces/{namespace}/pods"
    remaining = iter(pods(size))

    async def write(client: Client) -> None:
        for manager, manifest, status in remaining:
            created = await client.json("POST", path, params={"fieldManager": manager}, body=manifest)
            created["status"] |= status
            status_path = f"{path}/{manifest['metadata']['name']}/status"
            await client.request("PUT", status_path, params={"fieldManager": "kubelet"}, body=created)

    async def write_all() -> None:
        async with Client(Config.load(str(kubeconfig))) as client:
            await asyncio.gather(*(write(client) for _ in range(_IN_FLIGHT)))

    asyncio.run(write_all())


def _workload(rng: random.Random, number: int) -> Iterator[Pod]:
    (kind,) = rng.choices(list(_WORKLOADS), [share for share, _ in _WORKLOADS.values()])
    app = f"{rng.choice(_WORDS)}-{number}"
    template_hash = rng.randbytes(5).hex()
    owner_name = f"{app}-{template_hash}" if kind == "ReplicaSet" else app
    owner_uid = str(uuid.UUID(bytes=rng.randbytes(16)))
    metadata = _metadata(rng, app)
    spec = _spec(rng, app, is_job=kind == "Job")
    digest = rng.randbytes(32).hex()
    created = _FIRST_DAY + timedelta(seconds=rng.randrange(90 * 86400))
    if kind:
        api_version = "batch/v1" if kind == "Job" else "apps/v1"
        owner = {"apiVersion": api_version, "kind": kind, "name": owner_name, "uid": owner_uid}
        metadata["generateName"] = f"{owner_name}-"
        metadata["ownerReferences"] = [{**owner, "controller": True, "blockOwnerDeletion": True}]
    if kind == "ReplicaSet":
        metadata["labels"]["pod-template-hash"] = template_hash
    elif kind == "Job":
        metadata["labels"] |= {"batch.kubernetes.io/controller-uid": owner_uid, "batch.kubernetes.io/job-name": app}
    for ordinal in range(rng.choice(_WORKLOADS[kind][1])):
        node = rng.randrange(_NODES)
        manifest = {
            "metadata": {"name": f"{owner_name}-{rng.randbytes(3).hex()}", **metadata},
            "spec": {**spec, "nodeName": f"node-{node}"},
        }
        if kind == "StatefulSet":
            _add_identity(manifest, app, ordinal)
        created += timedelta(seconds=rng.randrange(20))  # as in a rolling update
        status = _status(rng, spec, node, digest, created)
        yield Pod("kube-controller-manager" if kind else "kubectl-run", manifest, status)


def _metadata(rng: random.Random, app: str) -> Object:
    labels = {"app.kubernetes.io/name": app, "app.kubernetes.io/version": f"1.{rng.randrange(40)}"}
    annotations = {"checksum/config": rng.randbytes(32).hex(), "prometheus.io/scrape": "true"}
    return {"labels": labels, "annotations": annotations} if rng.random() < 0.5 else {"labels": labels}


def _spec(rng: random.Random, app: str, *, is_job: bool) -> Object:
    names = ("main", "sidecar") if rng.random() < 0.25 else ("main",)
    containers = [_container(rng, app, name, serves=not is_job) for name in names]
    spec: Object = {"containers": containers, "restartPolicy": "Never" if is_job else "Always"}
    if rng.random() < 0.5:
        spec["volumes"] = [{"name": "config", "configMap": {"name": app}}]
        containers[0]["volumeMounts"] = [{"name": "config", "mountPath": f"/etc/{app}"}]
    if rng.random() < 0.3:
        term = {
            "labelSelector": {"matchLabels": {"app.kubernetes.io/name": app}},
            "topologyKey": "kubernetes.io/hostname",
        }
        preferred = [{"weight": 100, "podAffinityTerm": term}]
        spec["affinity"] = {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}
    return spec


def _container(rng: random.Random, app: str, name: str, *, serves: bool) -> Object:
    port = rng.randrange(3000, 9000)
    variables = rng.sample(_WORDS, rng.randrange(8))
    memory = f"{64 * rng.randint(1, 16)}Mi"
    container: Object = {
        "name": name,
        "image": f"registry.example.com/{app}/{name}:1.{rng.randrange(40)}",
        "args": [f"--name={app}", f"--port={port}"],
        "env": [
            {"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
            *({"name": f"{word.upper()}_URL", "value": f"http://{word}-{rng.randrange(900)}"} for word in variables),
        ],
        "resources": {
            "requests": {"cpu": f"{50 * rng.randint(1, 19)}m", "memory": memory},
            "limits": {"memory": memory},
        },
    }
    if serves:
        container["ports"] = [{"name": name, "containerPort": port}]
        container["readinessProbe"] = {"httpGet": {"path": "/readyz", "port": port}}
    if serves and rng.random() < 0.6:
        container["livenessProbe"] = {"httpGet": {"path": "/livez", "port": port}, "initialDelaySeconds": 15}
    if rng.random() < 0.5:
        container["securityContext"] = {"runAsNonRoot": True, "capabilities": {"drop": ["ALL"]}}
    return container


def _add_identity(manifest: Object, app: str, ordinal: int) -> None:
    """Give a StatefulSet's pod its own name, labels, host name and claim."""
    name = f"{app}-{ordinal}"
    metadata = manifest["metadata"]
    spec = manifest["spec"]
    labels = {"statefulset.kubernetes.io/pod-name": name, "apps.kubernetes.io/pod-index": str(ordinal)}
    claim = {"name": "data", "persistentVolumeClaim": {"claimName": f"data-{name}"}}
    metadata |= {"name": name, "labels": metadata["labels"] | labels}
    spec |= {"hostname": name, "subdomain": app, "volumes": [claim, *spec.get("volumes", ())]}


def _status(rng: random.Random, spec: Object, node: int, digest: str, created: datetime) -> Object:
    started = created + timedelta(seconds=rng.randint(1, 8))
    ready = started + timedelta(seconds=rng.randint(1, 30))
    has_finished = spec["restartPolicy"] == "Never" and rng.random() < 0.8
    conditions = [
        {"type": name, "status": "True", "lastTransitionTime": utc_text(moment), "observedGeneration": 1}
        for name, moment in zip(_CONDITIONS, (started, created, ready, ready, created), strict=True)
    ]
    state: Object = {"running": {"startedAt": utc_text(started)}}
    if has_finished:
        times = {"startedAt": utc_text(started), "finishedAt": utc_text(ready)}
        state = {"terminated": {"exitCode": 0, "reason": "Completed", **times}}
        for condition in conditions[2:4]:
            condition |= {"status": "False", "reason": "PodCompleted"}
    containers = [
        {
            "name": container["name"],
            "state": state,
            "ready": not has_finished,
            "started": not has_finished,
            "restartCount": 0,
            "image": container["image"],
            "imageID": f"{container['image'].partition(':')[0]}@sha256:{digest}",
            "containerID": f"containerd://{rng.randbytes(32).hex()}",
            "allocatedResources": container["resources"]["requests"],
            "resources": container["resources"],
        }
        for container in spec["containers"]
    ]
    host_ip = f"192.168.0.{node + 10}"
    pod_ip = f"10.244.{node}.{rng.randint(2, 250)}"
    return {
        "observedGeneration": 1,
        "phase": "Succeeded" if has_finished else "Running",
        "conditions": conditions,
        "hostIP": host_ip,
        "hostIPs": [{"ip": host_ip}],
        "podIP": pod_ip,
        "podIPs": [{"ip": pod_ip}],
        "startTime": utc_text(created),
        "containerStatuses": containers,
    }
