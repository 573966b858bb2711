"""Swaps each of upstream's binaries into a running cluster, then all together, and checks a workload each time.

    sudo python -m tests.cluster.planning.upstream.binaries DIR [COMPONENT...]

It runs in a network namespace of its own, with no route out.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from minik8s.cluster.planning.upstream.selection import BINARIES
from minik8s.cluster.state.home import Home
from tests.comparisons.clusters import LocalCluster, leave_the_network
from tests.security import sockets
from tests.waiting import eventually

WORKLOAD = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        image: mk8s.local/host
        command: [sh, -c, 'cd /tmp; echo $NODE > index.html; exec python3 -m http.server 8080']
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
  - name: client
    image: mk8s.local/host
    command: [sh, -c, 'touch /data/file && echo written; sleep 1d']
    volumeMounts: [{name: data, mountPath: /data}]
"""
FETCH = "import urllib.request as u; print(*sorted({u.urlopen('http://web', timeout=5).read().decode().strip() for _ in range(20)}))"
DEADLINE = 300


def check_workload(cluster, namespace):
    """A pod writes to a claim, and reaches a pod on each node by the name of a Service."""
    cluster.mk8s("create", "namespace", namespace)

    def output(*words, stdin=""):
        try:
            return cluster.mk8s("-n", namespace, *words, stdin=stdin).strip()
        except subprocess.CalledProcessError as error:
            return error.stderr

    eventually(
        lambda: "pod/client created" in output("apply", "-f", "-", stdin=WORKLOAD), "the pod", DEADLINE, interval=2
    )
    eventually(lambda: output("logs", "client") == "written", "the pod's log", DEADLINE, interval=2)
    fetch = ("exec", "client", "--", "python3", "-c", FETCH)
    eventually(lambda: output(*fetch) == "node-1 node-2", "answers from both nodes", DEADLINE, interval=2)
    cluster.mk8s("delete", "namespace", namespace, "--wait=false")


def check_supervision(cluster, programs):
    def rows():
        return [row for row in json.loads(cluster.mk8s("status", "-o", "json"))["processes"] if row["upstream"]]

    before = rows()
    assert {os.readlink(f"/proc/{row['pid']}/exe") for row in before} == set(map(os.path.realpath, programs))
    for row in reversed(before):  # the API server last: without it, the leaders exit by themselves
        assert cluster.mk8s("logs", f"component/{row['name']}")
        cluster.mk8s("kill", row["name"])
    cluster.mk8s("up", "--name", cluster.name)
    assert not {row["pid"] for row in before} & {row["pid"] for row in rows()}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, metavar="DIR")
    parser.add_argument("components", nargs="*", metavar="COMPONENT", help="default: each of the five, and all")
    given = parser.parse_args()
    leave_the_network()
    with tempfile.TemporaryDirectory(prefix="mk8s-") as home, LocalCluster(Path(home), "swap", "--nodes=2") as cluster:
        for chosen in given.components or [*BINARIES, "all"]:
            paths = {c: given.folder.absolute() / name if chosen in (c, "all") else "" for c, name in BINARIES.items()}
            cluster.mk8s("up", "--name", cluster.name, *(f"--upstream={c}={path}" for c, path in paths.items()))
            check_supervision(cluster, filter(None, paths.values()))
            check_workload(cluster, chosen)
            sockets.check(sockets.of_cluster(Home(cluster.name, Path(home))))
            print(f"{chosen}: passed", flush=True)
    assert home not in Path("/proc/mounts").read_text()


if __name__ == "__main__":
    sys.exit(main())
