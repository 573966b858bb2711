"""What a user waits for on a node. :mod:`benchmarks.pods` runs these jobs through kubectl, on each kind of cluster."""

import contextlib
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from benchmarks.startup import cpu_seconds
from benchmarks.startup_pairs import busy_seconds
from minik8s.apimachinery.meta import Object
from minik8s.cluster.processes.health import memory
from minik8s.util import wait

IMAGE = "box:1"
_SERVE = "echo ok >/index.html; exec httpd -f -p 80 -h /"
_FORWARDED = "127.0.0.1:18080"
_TIMEOUT = "--timeout=600s"
_SUCCEEDED = "jsonpath={.status.phase}=Succeeded"
_SETTLE_SECONDS = 5  # the process that renders OpenAPI documents for kubectl ends after three
_REST_SECONDS = 10


def shell(command: str, stdin: str = "") -> str:
    """Return a pipeline's output. Exit if it fails: a failed job has no time."""
    done = subprocess.run(
        ["bash", "-o", "pipefail", "-c", command], input=stdin, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise SystemExit(f"{command} failed:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout.strip()


def _mebibytes() -> float:
    """Return the PSS of all other processes of this PID namespace."""
    pids = [int(folder.name) for folder in Path("/proc").glob("[0-9]*")]
    return (sum(map(memory, pids)) - memory(int(Path("/proc/self").readlink().name))) / 2**20


def _pod_spec(script: str, **container: object) -> Object:
    """The shell is the container's pid 1, and ignores SIGTERM. So a deleted pod is killed after its grace period."""
    containers = [{"name": "main", "image": IMAGE, "command": ["sh", "-c", script], **container}]
    return {"terminationGracePeriodSeconds": 1, "containers": containers}


def _create(api_version: str, kind: str, name: str, spec: Object) -> None:
    manifest = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}
    shell("kubectl create -f -", json.dumps(manifest))


def _run_pod(name: str, script: str, until: str = _SUCCEEDED, **container: object) -> None:
    _create("v1", "Pod", name, _pod_spec(script, **container) | {"restartPolicy": "Never"})
    _wait_for(name, until)


def _wait_for(pod: str, until: str = _SUCCEEDED) -> None:
    shell(f"kubectl wait pod/{pod} --for={until} {_TIMEOUT}")


def _run_job(pods: int) -> None:
    template = {"spec": _pod_spec("true") | {"restartPolicy": "Never"}}
    _create("batch/v1", "Job", "many", {"completions": pods, "parallelism": 10, "template": template})
    shell(f"kubectl wait job/many --for=condition=Complete {_TIMEOUT}")


def _deploy(replicas: int) -> None:
    labels = {"app": "many"}
    spec = _pod_spec(_SERVE, readinessProbe={"httpGet": {"port": 80}, "periodSeconds": 5})
    template = {"metadata": {"labels": labels}, "spec": spec}
    selector = {"matchLabels": labels}
    _create("apps/v1", "Deployment", "many", {"replicas": replicas, "selector": selector, "template": template})
    shell(f"kubectl rollout status deployment/many {_TIMEOUT}")


@contextlib.contextmanager
def _forwarding(pod: str) -> Iterator[Callable[[], float]]:
    """Run ``kubectl port-forward``. Yield a function that returns its CPU seconds so far."""
    command = ["kubectl", "port-forward", pod, f"{_FORWARDED.partition(':')[2]}:80"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as forwarder:
        try:
            if not wait.until(lambda: shell(f"curl -s {_FORWARDED} || true") == "ok", 60):
                raise SystemExit("kubectl port-forward does not answer")
            yield partial(cpu_seconds, forwarder.pid)
        finally:
            forwarder.terminate()


@contextlib.contextmanager
def _timed_kubectl() -> Iterator[tuple[str, Callable[[], float]]]:
    """Yield a prefix for a pipeline that times its kubectl, and a function that returns the CPU seconds so far."""
    with tempfile.NamedTemporaryFile() as times:
        timed = f'{{ time command kubectl "$@" 2>&3; }} 3>&2 2>>{times.name}'
        prefix = f"LC_ALL=C TIMEFORMAT='%U %S'; kubectl() {{ {timed}; }};"
        yield prefix, lambda: sum(map(float, Path(times.name).read_text().split()))


class Jobs:
    """``figures`` has each row's result; less is better. ``scale`` shrinks the jobs, for a trial."""

    def __init__(self, scale: float) -> None:
        self.figures: dict[str, float] = {}
        self._scale = scale

    def _scaled(self, number: int) -> int:
        return max(1, round(number * self._scale))

    def _record(self, row: str, figure: float) -> None:
        self.figures[row] = figure
        print(f"  {row}: {figure:.2f}", file=sys.stderr, flush=True)

    def _time(self, row: str, job: Callable[[int], object], repeats: int = 1) -> None:
        seconds = []
        for number in range(repeats):
            began = time.monotonic()
            job(number)
            seconds.append(time.monotonic() - began)
        self._record(f"{row}, s", statistics.median(seconds))

    def _time_output(self, row: str, command: str, expected: int, kubectl_seconds: Callable[[], float]) -> None:
        """Time a pipeline, and record kubectl's own CPU time too, which no server can save."""

        def job(_number: int) -> None:
            if (output := shell(command)) != str(expected):
                raise SystemExit(f"{command} printed {output}, not {expected}")

        repeats = 3
        before = kubectl_seconds()
        self._time(row, job, repeats)
        self._record(f"{row}, kubectl's CPU s", (kubectl_seconds() - before) / repeats)

    def rest(self) -> None:
        time.sleep(_SETTLE_SECONDS)
        self._record("memory of an idle cluster, MiB", _mebibytes())

    def batch(self) -> None:
        pods = self._scaled(50)
        self._time("run one pod to its end", lambda number: _run_pod(f"one-{number}", "true"), repeats=3)
        self._time("`kubectl wait` for a pod that has already ended", lambda _: _wait_for("one-0"), repeats=3)
        self._time(f"run a Job of {pods} pods, ten at a time", lambda _: _run_job(pods))
        shell("kubectl delete jobs,pods --all")

    def crowd(self) -> None:
        pods = self._scaled(100)
        time.sleep(_SETTLE_SECONDS)
        before = _mebibytes()
        self._time(f"start {pods} pods until all are ready", lambda _: _deploy(pods))
        time.sleep(_SETTLE_SECONDS)
        busy = busy_seconds()
        time.sleep(_REST_SECONDS)
        self._record(f"probe {pods} idle pods over HTTP for {_REST_SECONDS} s, CPU s", busy_seconds() - busy)
        self._record("memory for one more pod, MiB", (_mebibytes() - before) / pods)
        self._time(f"delete {pods} pods", lambda _: shell("kubectl delete deployment/many --cascade=foreground"))

    def streams(self) -> None:
        megabytes = self._scaled(100)
        size = megabytes * 10**6
        connections = self._scaled(200)
        probe = {"httpGet": {"port": 80}, "periodSeconds": 1}
        _run_pod("server", f"head -c {size} /dev/urandom >/big; {_SERVE}", "condition=Ready", readinessProbe=probe)
        self._time("`exec true`", lambda _: shell("kubectl exec server -- true"), repeats=7)
        with _timed_kubectl() as (timed, cpu):
            download = f"{timed} kubectl exec server -- cat /big | wc -c"
            self._time_output(f"{megabytes} MB out of `exec`", download, size, cpu)
            upload = f"{timed} head -c {size} /dev/zero | kubectl exec -i server -- wc -c"
            self._time_output(f"{megabytes} MB into `exec`", upload, size, cpu)
        with _forwarding("server") as cpu:
            self._time_output(f"{megabytes} MB through `port-forward`", f"curl -s {_FORWARDED}/big | wc -c", size, cpu)
            requests = f"curl -s '{_FORWARDED}/?[1-{connections}]' | wc -l"
            self._time_output(f"{connections} connections through `port-forward`", requests, connections, cpu)
        shell("kubectl delete pod server")
