"""An operator that asks each database pod for its role, and labels the pod with it, so that a Service can select it.

It needs only Python, and a pod's in-cluster configuration. docs/user/testing.md shows how to run, debug and deploy it.
"""

import json
import os
import ssl
import sys
import time
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")


def call_api(method: str, path: str, patch: object = None) -> Any:
    """Send a request to a path in the operator's namespace, as its service account."""
    server = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}:{os.environ['KUBERNETES_SERVICE_PORT']}"
    request = Request(
        f"{server}/api/v1/namespaces/{(ACCOUNT / 'namespace').read_text()}/{path}",
        data=json.dumps(patch).encode() if patch else None,
        headers={
            "Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}",
            "Content-Type": "application/merge-patch+json",
        },
        method=method,
    )
    with urlopen(request, timeout=60, context=ssl.create_default_context(cafile=ACCOUNT / "ca.crt")) as response:
        return json.load(response)


def set_role(name: str, role: str) -> None:
    call_api("PATCH", f"pods/{name}", {"metadata": {"labels": {"role": role}}})
    print(f"{name} is the {role}", flush=True)


def reconcile() -> None:
    for pod in call_api("GET", "pods?labelSelector=app=db&fieldSelector=status.phase=Running")["items"]:
        name = pod["metadata"]["name"]
        try:
            with urlopen(f"http://{pod['status']['podIP']}:8080/role", timeout=60) as response:
                role = response.read().decode().strip()
        except OSError as error:
            print(f"{name} does not answer: {error}", flush=True)
            continue
        if pod["metadata"]["labels"].get("role") != role:
            set_role(name, role)


if __name__ == "__main__":
    reconcile()
    while "--once" not in sys.argv:
        time.sleep(2)
        reconcile()
