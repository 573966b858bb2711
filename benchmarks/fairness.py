"""Measures other clients' latency while one tenant floods the API server.

    python -m benchmarks.fairness [--seconds 5] [--connections 64]

The flooding tenant and the first client are service accounts at the same priority level, separated by fair queuing.
The second client renews a leader-election lease, at its own level.
"""

import argparse
import json
import os
import shutil
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import httpx

from benchmarks.api import CONFIG_MAP, compile_load_generator, pid_of, pod
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store

PODS = "/api/v1/namespaces/noisy/pods"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
#: The noisy tenant's workloads.
FLOODS = {
    "nobody else": (),
    "lists of 5,000 pods": ("GET", PODS),
    "pages of 500 pods": ("GET", f"{PODS}?limit=500"),
    "creations": ("POST", "/api/v1/namespaces/noisy/configmaps", CONFIG_MAP % "c{r}-{i}"),
}


def account(client: httpx.Client, namespace: str, name: str) -> str:
    """Create a service account and return a token for it."""
    path = f"/api/v1/namespaces/{namespace}/serviceaccounts"
    client.post(path, json={"metadata": {"name": name}}).raise_for_status()
    response = client.post(f"{path}/{name}/token", json={}).raise_for_status()
    token: str = response.json()["status"]["token"]
    return token


class Load:
    """Runs the ``load.c`` load generator with different users' tokens."""

    def __init__(self, program: Path, server: ApiServer) -> None:
        self._command = [str(program), "http", str(server.port)]
        self._environment = {**os.environ, "LOAD_PIDS": str(pid_of(server))}

    def run(self, token: str, connections: int, seconds: float, *request: str, count: int = 0) -> dict[str, float]:
        command = [*self._command, token, str(connections), str(count), str(seconds), *request]
        finished = subprocess.run(command, capture_output=True, check=True, env=self._environment)
        figures: dict[str, float] = json.loads(finished.stdout)
        if figures["errors"]:
            raise SystemExit(f"{request[:2]}: {figures['errors']:.0f} answers like {figures['status']:.0f}")
        return figures

    @contextmanager
    def flooding(self, token: str, connections: int, request: Sequence[str]) -> Iterator[None]:
        """Send ``request`` on many connections while the block runs. An empty request means no load."""
        if not request:
            yield
            return
        command = [*self._command, token, str(connections), "0", "3600", *request]
        quiet = subprocess.DEVNULL
        with subprocess.Popen(command, stdout=quiet, stderr=quiet, env=self._environment) as flood:
            time.sleep(1)  # until all of its connections are open
            yield
            flood.kill()


def main() -> int:
    parser = argparse.ArgumentParser(prog="benchmarks.fairness", description=__doc__.partition("\n")[0])
    parser.add_argument("--seconds", type=float, default=5.0, help="how long each other client is measured")
    parser.add_argument("--connections", type=int, default=64, help="connections of the flooding tenant")
    flags = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="fairness-"))
    store = Store(folder / "store", "etcd_raft")
    server = ApiServer(folder, store, Pki(folder / "pki"), "--disable-admission-plugins=ServiceAccount")
    try:
        store.start()
        server.start()
        measure(Load(compile_load_generator(folder), server), server, flags)
    finally:
        server.stop()
        store.stop()
        shutil.rmtree(folder, ignore_errors=True)
    return 0


def measure(load: Load, server: ApiServer, flags: argparse.Namespace) -> None:
    tls = ssl.create_default_context(cafile=str(server.pki.ca))
    headers = {"authorization": f"Bearer {TOKEN}"}
    with httpx.Client(base_url=server.url, verify=tls, headers=headers, timeout=60, trust_env=False) as admin:
        for name in ("noisy", "quiet"):
            admin.post("/api/v1/namespaces", json={"metadata": {"name": name}}).raise_for_status()
        admin.post(LEASES, json={"metadata": {"name": "leader"}, "spec": {"holderIdentity": "me"}}).raise_for_status()
        noisy = account(admin, "noisy", "robot")
        quiet = account(admin, "quiet", "robot")
        leader = account(admin, "kube-system", "leader")
    load.run(TOKEN, 16, 0, "POST", PODS, pod("pod-{i}"), count=5000)
    others = {
        "another tenant's GET": (quiet, "GET", "/api/v1/namespaces/quiet/serviceaccounts/robot"),
        "a leader's lease": (
            leader,
            "PATCH",
            f"{LEASES}/leader",
            '{"spec":{"leaseTransitions":{i}}}',
            "application/merge-patch+json",
        ),
    }
    print(f"{'beside':24}{'who':24}{'p50 ms':>9}{'p99 ms':>9}")
    for name, flood in FLOODS.items():
        with load.flooding(noisy, flags.connections, flood):
            for client_name, (token, *request) in others.items():
                figures = load.run(token, 1, flags.seconds, *request)
                print(f"{name:24}{client_name:24}{figures['p50']:9.2f}{figures['p99']:9.2f}", flush=True)


if __name__ == "__main__":
    sys.exit(main())
