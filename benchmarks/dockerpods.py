"""Measures pods on Docker, in turns with the engine alone running the same containers.

    sudo .venv/bin/python -m benchmarks.dockerpods [--pods 100] [--lines 3000000] [--rounds 1] [CHECKOUT ...]

Everything runs on a private engine, in its namespaces. Each ``CHECKOUT`` (by default this one) gets a one-node cluster
in each round. The engine alone runs two containers for each pod, eight pods at a time, the second in the namespaces of
the first. It removes them by force, and nobody reads its logs. Pods count as deleted when their containers are gone.

CPU time is the whole machine's, so keep it quiet. The last two columns are the shares of the kubelet and of dockerd
with containerd. A ratio is to the engine alone. It needs a static ``busybox``.
:mod:`benchmarks.pods` compares the runtimes with each other, and with upstream.
"""

import argparse
import contextlib
import io
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tarfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import docker

from benchmarks import tables
from benchmarks.startup import ROOT
from benchmarks.startup_pairs import busy_seconds
from minik8s.util.host import system
from tests.e2e.private_engine import private_engine
from tests.runner import pinned

_ALONE = "the engine alone"
_IMAGE = "box:1"
_SERVE = ["/busybox", "sh", "-c", "trap exit TERM; /busybox sleep 9999 & wait"]
_AT_A_TIME = 8
_SETTLE_SECONDS = 2


class Cost(NamedTuple):
    seconds: float
    cpu: float
    kubelet_cpu: float
    engine_cpu: float


#: Runs a job, and records its cost in the named row.
type Measure = Callable[[str, Callable[[], object]], None]


def _counters() -> Cost:
    kubelet = 0
    engine = 0
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has exited
            name, _, fields = (folder / "stat").read_text().partition("(")[2].rpartition(") ")
            ticks = sum(map(int, fields.split()[11:13]))
            if name in ("dockerd", "containerd"):
                engine += ticks
            elif Path(os.readlink(folder / "fd/2")).name.startswith("kubelet"):  # its log
                kubelet += ticks
    return Cost(time.monotonic(), busy_seconds(), kubelet / system.TICKS, engine / system.TICKS)


def _import_image(api: Any) -> None:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
        tar.add(str(shutil.which("busybox")), "busybox")
    api.import_image_from_data(archive.getvalue(), repository=_IMAGE)


def _print_lines(lines: int) -> list[str]:
    return ["/busybox", "seq", str(lines)]


def _run_alone(api: Any, measure: Measure, pods: int, lines: int) -> None:
    def run(command: list[str], **host_config: object) -> str:
        created = api.create_container_from_config({"Image": _IMAGE, "Cmd": command, "HostConfig": host_config})
        api.start(created["Id"])
        return str(created["Id"])

    def start_pair(_number: int) -> None:
        first = run(["/busybox", "sleep", "9999"], NetworkMode="none", IpcMode="shareable")
        shared = f"container:{first}"
        second = run(_SERVE, NetworkMode=shared, IpcMode=shared, SecurityOpt=["seccomp=unconfined"])  # a pod's default
        pairs.append([second, first])

    def remove(containers: list[str]) -> None:
        for container in containers:
            api.remove_container(container, v=True, force=True)

    def write_log() -> None:
        pairs.append([run(_print_lines(lines), NetworkMode="none")])
        api.wait(pairs[-1][0])

    pairs: list[list[str]] = []
    if pods:
        with ThreadPoolExecutor(_AT_A_TIME) as pool:
            measure(f"start {pods} pods until all are ready", lambda: list(pool.map(start_pair, range(pods))))
            measure(f"delete {pods} pods", lambda: list(pool.map(remove, pairs)))
    if lines:
        measure(f"{lines:,} log lines", write_log)
        remove(pairs[-1])


@contextlib.contextmanager
def _cluster(checkout: Path) -> Iterator[Callable[..., str]]:
    """Yield a function that runs the checkout's ``mk8s`` against its new cluster."""

    def mk8s(*arguments: str, manifest: object = None) -> str:
        command = [str(checkout / "mk8s"), *arguments]
        done = subprocess.run(command, input=json.dumps(manifest), capture_output=True, text=True, check=False)
        if done.returncode:
            raise SystemExit(f"{' '.join(command)} failed:\n{done.stdout}{done.stderr}")
        return done.stdout

    try:
        mk8s("up", "--runtime", "docker")
        yield mk8s
    finally:
        mk8s("down", "--purge")


def _run_pods(api: Any, checkout: Path, measure: Measure, pods: int, lines: int) -> None:
    def start(replicas: int) -> None:
        mk8s("create", "deployment", "many", f"--image={_IMAGE}", f"--replicas={replicas}", "--", *_SERVE)
        mk8s("rollout", "status", "deployment/many", "--timeout=900s")

    def delete() -> None:
        mk8s("delete", "deployment/many", "--cascade=foreground")
        while api.containers(all=True, limit=1, filters={"label": "io.kubernetes.pod.namespace=default"}):
            time.sleep(0.1)

    def write_log() -> None:
        spec = {
            "restartPolicy": "Never",
            "containers": [{"name": "c", "image": _IMAGE, "command": _print_lines(lines)}],
        }
        mk8s("create", "-f", "-", manifest={"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "w"}, "spec": spec})
        mk8s("wait", "pod/w", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=900s")
        deadline = time.monotonic() + 300
        while mk8s("logs", "w", "--tail=1").strip() != str(lines):
            if time.monotonic() > deadline:
                raise SystemExit("the pod's last line never reached its log")
            time.sleep(1)

    with _cluster(checkout) as mk8s:
        start(1)  # the node builds its pause image
        delete()
        if pods:
            measure(f"start {pods} pods until all are ready", partial(start, pods))
            measure(f"delete {pods} pods", delete)
        if lines:
            measure(f"{lines:,} log lines", write_log)


def _samples(costs: dict[str, dict[str, list[Cost]]]) -> tables.Samples:
    samples = tables.new_samples()
    for row, sides in costs.items():
        for side, runs in reversed(sides.items()):  # the engine comes last
            samples[f"{row}, s"]["minik8s" if side == str(ROOT) else side] = [cost.seconds for cost in runs]
    return samples


def _compare(options: argparse.Namespace) -> None:
    costs: dict[str, dict[str, list[Cost]]] = defaultdict(lambda: defaultdict(list))

    def measure(side: str, row: str, job: Callable[[], object]) -> None:
        time.sleep(_SETTLE_SECONDS)
        before = _counters()
        job()
        cost = Cost(*(now - then for now, then in zip(_counters(), before, strict=True)))
        costs[row][side].append(cost)
        print(f"{side}: {row}: {cost.seconds:.1f} s", file=sys.stderr)

    with contextlib.closing(docker.APIClient(os.environ["DOCKER_HOST"], "auto", timeout=900)) as api:
        _import_image(api)
        for _ in range(options.rounds):
            _run_alone(api, partial(measure, _ALONE), options.pods, options.lines)
            for checkout in options.checkouts:
                _run_pods(api, checkout, partial(measure, str(checkout)), options.pods, options.lines)
        print(f"{'Docker ' + api.version()['Version']:<36}{'s':>8}{'ratio':>8}{'CPU s':>8}{'kubelet':>8}{'engine':>8}")
    for row, sides in costs.items():
        print(row)
        alone = statistics.median(cost.seconds for cost in sides[_ALONE])
        for side, runs in sides.items():
            seconds, *cpu = map(statistics.median, zip(*runs, strict=True))
            print(f"  {side:<34}{seconds:8.1f}{seconds / alone:8.2f}", *(f"{each:7.1f}" for each in cpu))
    tables.save(_samples(costs), options.samples)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("checkouts", nargs="*", type=lambda path: Path(path).resolve(), default=[ROOT])
    parser.add_argument("--pods", type=int, default=100, help="0 leaves out their rows")
    parser.add_argument("--lines", type=int, default=3_000_000, help="0 leaves out their row")
    parser.add_argument("--rounds", type=int, default=1)
    tables.add_samples_option(parser)
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if min(options.pods, options.lines) < 0 or options.rounds < 1:
        parser.error("--pods and --lines must be at least 0, and --rounds at least 1")
    if os.geteuid() or not shutil.which("busybox"):
        parser.error("it needs root and a static busybox")
    if options.inside:
        signal.signal(signal.SIGINT, signal.default_int_handler)
        try:
            _compare(options)
        except KeyboardInterrupt:
            sys.exit(128 + signal.SIGINT)
        return
    for checkout in options.checkouts:  # installs it, while there is a network
        if not (checkout / "mk8s").exists():
            parser.error(f"{checkout} is no checkout of minik8s")
        subprocess.run([checkout / "mk8s", "--help"], stdout=subprocess.DEVNULL, check=True)
    pinned.docker_path(pinned.docker_suite())  # fetches the engine
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the namespaces must last until the process inside has cleaned up
    with private_engine() as engine:
        home = engine.folder / "home"
        os.environ.update(engine.variables, MK8S_HOME=str(home), KUBECONFIG=f"{home}/default/kubeconfig")
        os.environ.update(MK8S_SYSTEMD_SCOPE="no")
        arguments = [f"--{name}={getattr(options, name)}" for name in ("pods", "lines", "rounds")]
        if options.samples:
            arguments.append(f"--samples={options.samples.resolve()}")
        module = ["env", f"--chdir={ROOT}", sys.executable, "-m", "benchmarks.dockerpods"]
        try:
            engine.run(*module, "--inside", *arguments, *map(str, options.checkouts))
        except subprocess.CalledProcessError as error:  # it has said why
            sys.exit(error.returncode)


if __name__ == "__main__":
    main()
