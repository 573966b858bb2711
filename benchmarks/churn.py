"""Measures leaks: objects are created and deleted continuously, and the cluster's size should stay flat.

    python -m benchmarks.churn [--minutes 40]             # as root, with kubectl; takes half a core
    python -m benchmarks.churn --minutes 5 --settle 10    # rounds without pauses, then the return to the idle size

Every 15 s a round creates and deletes a namespace with a scaled and rolled Deployment, volumes, Secrets, probes,
failing and OOM-killed pods, a Job, a Service, an Ingress, a NetworkPolicy and a CRD, and interrupts a log stream, an
exec and a watch. The first half of the run warms caches; growth is a least-squares fit over the second. Remaining
growth is a leak or a distant bound: events, for one, are kept and cached for an hour.

With ``--settle`` the loads of ``features`` run too, and the report is each process's size when idle, when the load
ends, and each minute afterwards.
"""

import argparse
import asyncio
import os
import statistics
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from benchmarks import features
from minik8s.cluster.processes.health import memory
from minik8s.cluster.state import pidfile
from minik8s.testing import Cluster

#: Fixed even on a fast machine, since the size of time-limited caches depends on the rate.
ROUND_SECONDS = 15.0
#: The wait before the idle size is taken, in which all informers start.
IDLE_SECONDS = 15.0
#: ``@`` is replaced by the round number, which keeps names unique.
OBJECTS = """
apiVersion: v1
kind: Secret
metadata: {name: s@}
stringData: {key: value}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web@}
spec:
  replicas: 2
  selector: {matchLabels: {app: web@}}
  template:
    metadata: {labels: {app: web@}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: s, secret: {secretName: s@}}, {name: m, emptyDir: {medium: Memory}}]
      containers:
        - name: web
          image: mk8s.local/host
          command: [python3, -m, http.server, "8080"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          livenessProbe: {exec: {command: ["true"]}, periodSeconds: 5}
          volumeMounts: [{name: s, mountPath: /mnt/s}, {name: m, mountPath: /mnt/m}]
---
apiVersion: v1
kind: Service
metadata: {name: web@}
spec: {type: NodePort, selector: {app: web@}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web@}
spec: {defaultBackend: {service: {name: web@, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web@}
spec: {podSelector: {matchLabels: {app: web@}}, ingress: [{from: [{podSelector: {}}]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: fails}
spec: {containers: [{name: c, image: mk8s.local/host, command: ["false"]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: eats}
spec:
  containers:
    - name: c
      image: mk8s.local/host
      command: [python3, -c, "bytearray(1 << 28)"]
      resources: {limits: {memory: 32Mi}}
---
apiVersion: v1
kind: Pod
metadata: {name: keeps}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
    - {name: c, image: mk8s.local/host, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /data}]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: once}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: mk8s.local/host, command: ["true"]}]}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: things.g@.example.com}
spec:
  group: g@.example.com
  scope: Namespaced
  names: {plural: things, kind: Thing}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
THING = """
apiVersion: g@.example.com/v1
kind: Thing
metadata: {name: one}
"""


class Size(NamedTuple):
    """A process's memory and open descriptors, or a directory's size and file count."""

    kib: int
    files: int


@contextmanager
def interrupted_kubectl(cluster: Cluster, *arguments: str) -> Iterator[None]:
    """Run a kubectl command in the background, and kill it when the block ends."""
    command = ["kubectl", f"--namespace={cluster.namespace}", *arguments]
    running = subprocess.Popen(command, env=cluster.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield
    finally:
        running.kill()
        running.wait()


def run_round(cluster: Cluster, number: int) -> None:
    """Run one round: create the objects in a new namespace, use them, and delete them."""

    def numbered(text: str) -> str:
        return text.replace("@", str(number))

    web = numbered("deployment/web@")
    kind = numbered("things.g@.example.com")
    with cluster.fresh_namespace("churn"):
        cluster.apply(numbered(OBJECTS))
        cluster.apply(numbered(THING))
        cluster.kubectl("rollout", "status", web)
        cluster.wait_for("pod/keeps", "Ready")
        cluster.wait_for("job/once", "Complete")
        with (
            interrupted_kubectl(cluster, "logs", "--follow", web),
            interrupted_kubectl(cluster, "exec", "keeps", "--", "sleep", "60"),
            interrupted_kubectl(cluster, "get", "pods", "--watch"),
        ):
            for change in (("scale", web, "--replicas=3"), ("rollout", "restart", web)):
                cluster.kubectl(*change)
                cluster.kubectl("rollout", "status", web)
        cluster.kubectl("delete", "customresourcedefinition", kind)


def take_sample(cluster: Cluster) -> dict[str, Size]:
    """Measure the size of each process, and of the cluster's directory under the name ``folder``."""
    sample = {}
    for name in cluster.home.processes_recorded():
        record = pidfile.load(cluster.home.run / f"{name}.pid")
        if record is not None and record.alive:
            sample[name] = Size(memory(record.pid) >> 10, len(os.listdir(f"/proc/{record.pid}/fd")))
    file_sizes: list[int] = []
    for folder, _, files in os.walk(cluster.home.path):
        file_sizes += _sizes(Path(folder), files)
    sample["folder"] = Size(sum(file_sizes) >> 10, len(file_sizes))
    return sample


def _sizes(folder: Path, files: list[str]) -> Iterator[int]:
    for name in files:
        try:
            yield (folder / name).lstat().st_size
        except OSError:
            pass  # the process has exited


def settle(load_seconds: float, minutes: int) -> None:
    """Load a cluster as fast as it goes, then print its memory each minute, and the ratio to its idle size."""
    with Cluster(nodes=2) as cluster:
        time.sleep(IDLE_SECONDS)
        idle = memories(cluster)

        def report(when: str) -> None:
            sizes = memories(cluster)
            total = sum(sizes.values())
            parts = " ".join(f"{name} {size >> 10}" for name, size in sizes.items())
            print(f"{when:>12}: {total >> 10} MiB, {total / sum(idle.values()):.2f} of idle; {parts}", flush=True)

        report("idle")
        features.use_features(cluster)
        asyncio.run(features.burst(cluster))
        end = time.monotonic() + load_seconds
        rounds = 0
        while time.monotonic() < end:
            run_round(cluster, rounds)
            rounds += 1
        report(f"{rounds} rounds")
        for minute in range(1, minutes + 1):
            time.sleep(60)
            report(f"{minute} min later")


def memories(cluster: Cluster) -> dict[str, int]:
    """Return each process's memory (PSS) in KiB."""
    return {name: size.kib for name, size in take_sample(cluster).items() if name != "folder"}


def main() -> None:
    """Measure growth under churn or, with ``--settle``, the return afterwards."""
    parser = argparse.ArgumentParser(description="Measure what grows while a cluster lives.")
    parser.add_argument("--minutes", type=float, default=40.0, help="how long the load lasts")
    parser.add_argument("--settle", type=int, default=0, metavar="MINUTES", help="how long to watch after the load")
    options = parser.parse_args()
    if options.settle:
        settle(options.minutes * 60, options.settle)
    else:
        measure_growth(options.minutes * 60)


def measure_growth(seconds: float) -> None:
    """Run rounds at a fixed rate, and print each process's size and growth."""
    samples = []
    with Cluster(nodes=2) as cluster:
        began = time.monotonic()
        rounds = 0
        while (now := time.monotonic() - began) < seconds:
            run_round(cluster, rounds)
            rounds += 1
            samples.append((now / 3600, take_sample(cluster)))
            time.sleep(max(0.0, began + now + ROUND_SECONDS - time.monotonic()))
    half_time = seconds / 3600 / 2
    second_half = {hours: sample for hours, sample in samples if hours > half_time}
    print(f"{rounds:4} rounds{'KiB':>14}{'an hour':>10}{'files':>8}{'an hour':>10}")
    for name, last in second_half[max(second_half)].items():
        sizes = {hours: sample[name] for hours, sample in second_half.items() if name in sample}
        kib_growth = statistics.linear_regression(list(sizes), [size.kib for size in sizes.values()]).slope
        file_growth = statistics.linear_regression(list(sizes), [size.files for size in sizes.values()]).slope
        print(f"{name:<16}{last.kib:9}{kib_growth:+10.0f}{last.files:8}{file_growth:+10.0f}")


if __name__ == "__main__":
    main()
