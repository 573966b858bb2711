"""Pod and Deployment manifests for the client tests."""

from typing import Any


def pod(name: str, command: str = "sleep 600", **labels: str) -> dict[str, Any]:
    container = {
        "name": "main",
        "image": "mk8s.local/host",
        "imagePullPolicy": "IfNotPresent",
        "command": ["/bin/sh", "-c", command],
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": name, **labels}},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
    }


def page_server(name: str) -> dict[str, Any]:
    """Build a pod that serves ``page`` at /index.html on port 8080, with a readiness probe."""
    serve = (
        "cd ${TMPDIR:-/tmp}; mkdir -p www; cd www; echo page > index.html; echo started; "
        "if command -v python3 >/dev/null; then exec python3 -m http.server 8080; fi; "
        "exec busybox httpd -f -p 8080"
    )
    made = pod(name, serve)
    probe = {"httpGet": {"path": "/index.html", "port": 8080}, "periodSeconds": 1}
    made["spec"]["containers"][0]["readinessProbe"] = probe
    return made


def deployment(name: str, replicas: int = 1) -> dict[str, Any]:
    template = pod(name)
    del template["metadata"]["name"]
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "labels": {"app": name}},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": template["metadata"], "spec": template["spec"]},
        },
    }
