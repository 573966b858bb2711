"""The workload during faults: a Deployment, a StatefulSet with a volume, Jobs, and writers that record acknowledged
writes.
"""

import asyncio
import os
import threading
from typing import Any

from minik8s.kubeclient import ApiError, Client, Config, TransportError
from tests.chaos.machines import ChaosHost
from tests.security.wires import enter

#: A marker on the command line of every pod process of this run.
MARK = f"chaos-{os.getpid()}"
WEB, DATA, JOBS = 6, 3, 3
#: Short tolerations, so that a run sees pods evicted from a lost node.
_TOLERATIONS = [
    {"key": f"node.kubernetes.io/{taint}", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 10}
    for taint in ("not-ready", "unreachable")
]


def _pod(name: str, script: str, **spec: Any) -> dict[str, Any]:
    command = ["/bin/sh", "-c", script, f"{MARK}-{name}"]
    container = {
        "name": "main",
        "image": "mk8s.local/host",
        "command": command,
        "volumeMounts": spec.pop("mounts", []),
    }
    return {
        "metadata": {"labels": {"app": name}},
        "spec": {"terminationGracePeriodSeconds": 1, "tolerations": _TOLERATIONS, "containers": [container], **spec},
    }


def _set(kind: str, name: str, replicas: int, template: dict[str, Any], **spec: Any) -> dict[str, Any]:
    selector = {"matchLabels": {"app": name}}
    whole = {"replicas": replicas, "selector": selector, "template": template, **spec}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": whole}


def objects() -> list[dict[str, Any]]:
    forever = "while :; do sleep 5; done"
    claim = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
    }
    keeps = _pod("data", f"hostname >>/data/starts; {forever}", mounts=[{"name": "data", "mountPath": "/data"}])
    return [
        _set("Deployment", "web", WEB, _pod("web", forever)),
        _set("StatefulSet", "data", DATA, keeps, serviceName="data", volumeClaimTemplates=[claim]),
    ]


def job(number: int) -> dict[str, Any]:
    template = _pod(f"job-{number}", "sleep 3", restartPolicy="Never")
    spec = {"completions": JOBS, "parallelism": 2, "backoffLimit": 1000, "template": template}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": f"job-{number}"}, "spec": spec}


class Writer(threading.Thread):
    """Creates ConfigMaps continuously through one host's API server. ``acknowledged`` lists the successful ones."""

    def __init__(self, machine: ChaosHost, namespace: str) -> None:
        super().__init__(name=f"writer-{machine.name}", daemon=True)
        self._machine, self._namespace, self._over = machine, namespace, threading.Event()
        self.acknowledged: list[str] = []

    def run(self) -> None:
        enter(f"/run/netns/{self._namespace}")
        asyncio.run(self._write())

    def stop(self) -> None:
        self._over.set()
        self.join(30)

    async def _write(self) -> None:
        number = 0
        async with Client(Config.load(str(self._machine.home.kubeconfig)), timeout=5) as client:
            maps = client.resource("v1", "configmaps")
            while not self._over.is_set():
                name = f"written-{self._machine.name}-{number}"
                try:
                    await maps.create({"metadata": {"name": name}, "data": {"number": str(number)}}, "default")
                    self.acknowledged.append(name)
                except ApiError, TransportError, TimeoutError:
                    pass  # unacknowledged: either outcome is correct
                number += 1
                await asyncio.sleep(0.1)
