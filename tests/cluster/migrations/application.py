"""What each release has stored for :mod:`.test_stored`, and what must stay the same of it.

Each recording has its own copy of the manifest, so this one may grow.
"""

import json

from tests.e2e.running import eventually

NAMESPACE = "shop"
NOTE = "written by the recorded release"
PASSWORD = "not-a-secret"
#: Their objects keep their identity and content.
KINDS = "deployments,replicasets,statefulsets,daemonsets,controllerrevisions,pods,services,secrets,configmaps,pvc"


def _workload(kind, name, volumes=(), **spec):
    labels = {"app": name}
    container = {
        "name": "main",
        "image": "mk8s.local/host",
        "command": ["sh", "-c", "trap exit TERM; sleep 1000000 & wait"],
        "resources": {"requests": {"cpu": "0.01", "memory": str(16 << 20)}},
        "volumeMounts": [{"name": volume["name"], "mountPath": f"/mnt/{volume['name']}"} for volume in volumes],
    }
    pod = {"terminationGracePeriodSeconds": 1, "containers": [container], "volumes": list(volumes)}
    spec |= {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    return _object("apps/v1", kind, name, spec=spec)


def _object(api_version, kind, name, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": NAMESPACE}, **fields}


_SCHEMA = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "toys.example.org"},
    "spec": {
        "group": "example.org",
        "scope": "Namespaced",
        "names": {"kind": "Toy", "plural": "toys"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": _SCHEMA}}],
    },
}
TOY = _object("example.org/v1", "Toy", "top", spec={"wheels": 0, "spins": True, "weight": 1.5, "colours": ["red"]})


def manifest(*, has_claims):
    """Return the objects except the toy. Without claims, the note is in an emptyDir."""
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    data = {"persistentVolumeClaim": {"claimName": "data"}} if has_claims else {"emptyDir": {}}
    volumes = [{"name": "data", **data}, {"name": "login", "secret": {"secretName": "login"}}]
    return [
        _object("v1", "Secret", "login", stringData={"password": PASSWORD}),
        _object("v1", "ConfigMap", "settings", data={"greeting": "grüß dich\n"}),
        *([_object("v1", "PersistentVolumeClaim", "data", spec=claim)] if has_claims else []),
        _object("v1", "Service", "store", spec={"selector": {"app": "store"}, "ports": [{"port": 80}]}),
        _workload("Deployment", "store", volumes),
        _workload("StatefulSet", "queue", serviceName="queue"),
        _workload("DaemonSet", "agent"),
    ]


def kubectl(cluster, *arguments):
    return cluster.kubectl(f"--namespace={NAMESPACE}", *arguments)


def apply(cluster, manifest):
    cluster.kubectl("apply", "--validate=false", "-f", "-", stdin="\n".join(map(json.dumps, manifest)))


def objects(cluster, manifest):
    """Return the objects by kind and name."""
    has_toy = any(each["kind"] == "Toy" for each in manifest)
    found = cluster.get(f"--namespace={NAMESPACE}", f"{KINDS},toys" if has_toy else KINDS)["items"]
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in found}


def await_pods(cluster):
    def are_ready():
        pods = cluster.get(f"--namespace={NAMESPACE}", "pods")["items"]
        return len(pods) >= 3 and all(pod["status"]["containerStatuses"][0]["ready"] for pod in pods)

    eventually(are_ready, "each workload has a ready pod", 120, interval=0.5)


def await_controllers(cluster):
    """Add workloads without pods. Once their controllers have reported on them, those have seen all others too."""
    probes = [_workload(kind, "probe", replicas=0) for kind in ("Deployment", "StatefulSet")]
    probes.append(_workload("DaemonSet", "probe"))
    probes[-1]["spec"]["template"]["spec"]["nodeSelector"] = {"no": "node"}
    for probe in probes:
        probe["metadata"]["namespace"] = "default"
    apply(cluster, probes)

    def are_observed():
        found = cluster.get("--namespace=default", "deployments,statefulsets,daemonsets")["items"]
        return all(each["status"]["observedGeneration"] for each in found)

    eventually(are_observed, "the controllers have reported", 120)
    cluster.kubectl("delete", "--namespace=default", "deployments,statefulsets,daemonsets", "probe")
