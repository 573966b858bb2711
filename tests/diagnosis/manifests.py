"""Manifests to break on a real cluster, and what ``why`` says of them."""

import subprocess

from tests.e2e.running import LAUNCHER

FINALIZER = "example.com/cleanup"


def obj(kind, name, api_version="v1", metadata=(), **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **dict(metadata)}, **fields}


def pod_spec(script="exec sleep 1000", spec=(), **container):
    main = {"name": "main", "image": "mk8s.local/host", "command": ["sh", "-c", script], **container}
    return {"terminationGracePeriodSeconds": 0, "containers": [main], **dict(spec)}


def pod(name, *arguments, **options):
    return obj("Pod", name, metadata={"labels": {"app": name}}, spec=pod_spec(*arguments, **options))


def serving(address):
    return f"exec python3 -m http.server --bind {address} --directory /tmp 8080"


def workload(kind, name, template, **spec):
    labels = {"app": name}
    spec["template"] = {"metadata": {"labels": labels}, "spec": template}
    if kind == "Job":
        return obj(kind, name, "batch/v1", spec=spec)
    return obj(kind, name, "apps/v1", spec={"selector": {"matchLabels": labels}, **spec})


def service(name, app, target=80):
    return obj("Service", name, spec={"selector": {"app": app}, "ports": [{"port": 80, "targetPort": target}]})


def claim(name, **spec):
    size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return obj("PersistentVolumeClaim", name, spec={**size, **spec})


def mounting(**volume):
    return {"spec": {"volumes": [{"name": "v", **volume}]}, "volumeMounts": [{"name": "v", "mountPath": "/mnt"}]}


def ingress(name, *backends):
    paths = [
        {"path": f"/{to}", "pathType": "Prefix", "backend": {"service": {"name": to, "port": {"number": port}}}}
        for to, port in backends
    ]
    return obj(
        "Ingress",
        name,
        "networking.k8s.io/v1",
        spec={"ingressClassName": "absent", "rules": [{"http": {"paths": paths}}]},
    )


def says(cluster, reference, *parts, namespace=""):
    """Wait until the diagnosis contains all the parts, and return it."""

    def found():
        diagnosis = cluster.why(reference, namespace)
        assert all(part in diagnosis.text() for part in parts), diagnosis.text()
        return diagnosis

    return cluster.wait_until(found, 120, f"why {reference} says {parts}")


def mk8s(cluster, *arguments):
    command = [LAUNCHER, f"--namespace={cluster.namespace}", *arguments]
    return subprocess.run(command, env=cluster.environment, capture_output=True, text=True, timeout=120, check=False)
