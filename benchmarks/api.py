"""Benchmarks our API server and store beside a real kube-apiserver and etcd, in one run and with one client.

    micromamba create -p /tmp/k8s -c conda-forge kubernetes-server go
    export PATH=/tmp/k8s/bin:$PATH
    python -m benchmarks.api [--store etcd_raft etcd] [--seconds 2] [--runs 5] [--only REGEX] [--json]
        [--http1] [--baseline CHECKOUT]

The first rows go through client-go with its defaults (``clientgo/``), which is what users see: it decodes every
response. It is built at start, which needs Go and its module proxy, unless ``--client`` names the binary. With
``--http1``, each side also takes a turn with the client held to HTTP/1.1.

The other rows show the servers alone. Their load generator is ``load.c`` (compiled at start; needs gcc and OpenSSL's
headers), which sends JSON over TLS and HTTP/1.1, and decodes nothing.

Each side holds 5,000 pods of mixed workloads (``podmix``), and 1,100 copies of a pod of 3 KB. The sides take turns
within each row, and a ratio is the median of the turns' ratios to the real server. ``us`` is the CPU time of API
server + store per operation (per event for watches), which other load on the machine changes less than the rates.
"""

import argparse
import copy
import json
import os
import re
import shutil
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from operator import methodcaller
from pathlib import Path
from typing import Any

from benchmarks import podmix, tables
from benchmarks.apiservers import BaselineApiServer, BaselineStore, KubeApiServer
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store

type Figures = dict[str, float]

PODS = {"l100": 100, "l1000": 1000, "l5000": 5000}
#: The namespace whose pods come from ``podmix``.
_MIXED = "l5000"
_WATCH_ATTEMPTS = 5
NAMESPACES = (*PODS, "bench", "watched")
CONFIG_MAP = '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"%s"},"data":{"k":"v{i}"}}'
POD: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {
        "name": "pod-{i}",
        "labels": {"app": "bench", "tier": "backend", "pod-template-hash": "5d59d67564"},
        # Pads the stored pod to 3 KB, managedFields included.
        "annotations": {"bench/created-by": "benchmark", "bench/padding": "x" * 284},
    },
    "spec": {
        "schedulerName": "none",
        "terminationGracePeriodSeconds": 30,
        "containers": [
            {
                "name": "main",
                "image": "busybox:latest",
                "command": ["sleep", "100000"],
                "env": [
                    {"name": "MODE", "value": "prod"},
                    {"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
                ],
                "ports": [{"containerPort": 8080, "name": "http"}],
                "resources": {
                    "requests": {"cpu": "100m", "memory": "64Mi"},
                    "limits": {"cpu": "200m", "memory": "128Mi"},
                },
                "livenessProbe": {"httpGet": {"path": "/healthz", "port": 8080}, "periodSeconds": 10},
            }
        ],
    },
}

_WIDGET_SPEC = {
    "type": "object",
    "properties": {"replicas": {"type": "integer"}, "revision": {"type": "string"}},
    "x-kubernetes-validations": [{"rule": "self.replicas >= 0"}],
}
_WIDGET_SCHEMA = {"openAPIV3Schema": {"type": "object", "properties": {"spec": _WIDGET_SPEC}}}
#: The custom kind that ``clientgo`` writes.
_WIDGETS = {
    "metadata": {"name": "widgets.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": _WIDGET_SCHEMA}],
    },
}


class WatchClosed(Exception):
    """The server ended a watch during a run, as kube-apiserver does with a watcher that falls behind."""


class Bench:
    """Runs workloads against one API server and its store."""

    def __init__(self, load: Path, server: ApiServer, seconds: float, client: Path | None = None) -> None:
        self._load = load
        self._server = server
        self._seconds = seconds
        self._client = client
        self.client_environment = dict(os.environ)

    def over_http1(self) -> Bench:
        """Return a bench of the same server whose client-go does not offer HTTP/2."""
        other = copy.copy(self)
        other.client_environment = {**os.environ, "DISABLE_HTTP2": "1"}
        return other

    def first_sync(self) -> Figures:
        """Sync an informer before any pod has been encoded. Ours keeps its encodings, so it is restarted first."""
        if not isinstance(self._server, KubeApiServer):
            self._server.stop()
            self._server.start()
        return self.client_go("informer", _MIXED, once=True)

    def client_go(self, workload: str, namespace: str, in_flight: int = 1, *, once: bool = False) -> Figures:
        """Run a workload of ``clientgo``. With ``once``, measure one operation without a warm-up."""
        command = [
            self._client, "-kubeconfig", self._server.kubeconfig, "-namespace", namespace, "-in-flight", in_flight,
            "-seconds", 0 if once else self._seconds, "-pod", self._server.folder / "pod.json",
            "-pids", f"{pid_of(self._server)},{pid_of(self._server.store)}", workload,
        ]  # fmt: skip
        environment = self.client_environment
        finished = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False, env=environment)
        if finished.returncode:
            raise SystemExit(f"clientgo {workload}: {finished.stderr}")
        figures: dict[str, Any] = json.loads(finished.stdout)
        for name, seconds in zip(("server_us", "store_us", "client_us"), figures.pop("cpu"), strict=True):
            figures[name] = seconds / figures["count"] * 1e6
        return figures

    def call(self, mode: str, *arguments: object) -> Figures:
        """Run the load generator in one of its modes, and return its figures."""
        command = [self._load, mode, self._server.port, TOKEN, *arguments]
        environment = {**os.environ, "LOAD_PIDS": f"{pid_of(self._server)},{pid_of(self._server.store)}"}
        finished = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False, env=environment)
        if mode == "watch" and re.search("a watch (ended with status 200|stopped delivering)", finished.stderr):
            raise WatchClosed
        if finished.returncode:
            raise SystemExit(f"{' '.join(map(str, arguments))}: {finished.stderr}")
        figures: dict[str, Any] = json.loads(finished.stdout)
        cpu = figures.pop("cpu")
        if figures["errors"]:
            raise SystemExit(
                f"{' '.join(map(str, arguments))}: {figures['errors']:.0f} answers like {figures['status']:.0f}"
            )
        figures["server_us"], figures["store_us"] = (seconds / figures["count"] * 1e6 for seconds in cpu)
        return figures

    def http(self, in_flight: int, method: str, path: str, body: str = "", media: str = "application/json") -> Figures:
        """Run an HTTP workload briefly to warm up, then measure it."""
        request = (method, path, *([body, media] if body else []))
        self.call("http", in_flight, 0, 0.2, *request)
        return self.call("http", in_flight, 0, self._seconds, *request)

    def watch(self, watchers: int, writers: int, events: int, rate: float = 0) -> Figures:
        """Create ``events`` ConfigMaps, at most ``rate`` a second if that is set, and measure their delivery.

        A run in which the server closes a watch is repeated, and counted in ``repeated``.
        """
        path = "/api/v1/namespaces/watched/configmaps"
        for repeated in range(_WATCH_ATTEMPTS):
            revision = self.get(f"{path}?limit=1")["metadata"]["resourceVersion"]
            try:
                figures = self.call("watch", watchers, writers, events, rate, path, revision)
            except WatchClosed:
                figures = {}
            self.call("http", 1, 1, 0, "DELETE", path)
            if figures:
                return {**figures, "repeated": repeated}
        raise WatchClosed(f"{type(self._server).__name__} closed a watch in each of {_WATCH_ATTEMPTS} attempts")

    def fill(self, path: str, body: str, count: int, in_flight: int = 16) -> None:
        self.call("http", in_flight, count, 0, "POST", path, body)

    def get(self, path: str) -> Any:
        request = urllib.request.Request(f"{self._server.url}{path}", headers={"authorization": f"Bearer {TOKEN}"})
        context = ssl.create_default_context(cafile=str(self._server.pki.ca))
        with urllib.request.urlopen(request, context=context) as response:
            return json.load(response)

    # --- resource usage

    def memory(self) -> float:
        """Return the API server's PSS in MiB."""
        for line in Path(f"/proc/{pid_of(self._server)}/smaps_rollup").read_text().splitlines():
            if line.startswith("Pss:"):
                return int(line.split()[1]) / 1024
        raise ValueError("no Pss in smaps_rollup")

    @contextmanager
    def idle_watches(self, count: int, path: str) -> Iterator[None]:
        command = [self._load, "idle", self._server.port, TOKEN, count, path]
        with subprocess.Popen(
            list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as process:
            assert process.stdin is not None, "it is a pipe"
            assert process.stdout is not None, "it is a pipe"
            if not process.stdout.readline():
                raise SystemExit("the idle watches could not be opened")
            yield
            process.stdin.close()


def pid_of(running: ApiServer | Store) -> int:
    assert running.process is not None, "it has been started"
    return running.process.popen.pid


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def median(runs: list[Figures]) -> Figures:
    """Return each figure's median over the runs, and the total of ``repeated``."""
    figures = {name: statistics.median(run[name] for run in runs) for name in runs[0]}
    return {**figures, "repeated": sum(run.get("repeated", 0) for run in runs)}


def pod(name: str) -> str:
    return json.dumps({**POD, "metadata": {**POD["metadata"], "name": name}}, separators=(",", ":"))


_MAPS = "/api/v1/namespaces/bench/configmaps"
_PODS = "/api/v1/namespaces/%s/pods%s"
_OWN_MAP = _MAPS + "/m{w}"
_REQUESTS: dict[str, tuple[str, ...]] = {
    "GET pod": ("GET", _PODS % ("l100", "/pod-7")),
    "POST ConfigMap": ("POST", _MAPS, CONFIG_MAP % "c{r}-{i}"),
    "PUT ConfigMap": ("PUT", _OWN_MAP, CONFIG_MAP % "m{w}"),
    "merge PATCH": ("PATCH", _OWN_MAP, '{"data":{"k":"{r}-{i}"}}', "application/merge-patch+json"),
    "server-side apply": (
        "PATCH",
        _OWN_MAP + "?fieldManager=b&force=true",
        CONFIG_MAP % "m{w}",
        "application/apply-patch+yaml",
    ),
    "POST pod": ("POST", _PODS % ("bench", ""), pod("p{r}-{i}")),
}
_LISTS = {
    "LIST 1,000 pods": ("l1000", ""),
    "LIST 1,000 pods, resourceVersion=0": ("l1000", "?resourceVersion=0"),
    "LIST 5,000 pods": ("l5000", ""),
    "LIST 5,000 pods, resourceVersion=0": ("l5000", "?resourceVersion=0"),
    "LIST, first page of 500": ("l5000", "?limit=500"),
}
_CLIENT_GO = "client-go: "
#: This row takes minutes of waiting and no CPU time, so it runs once, beside the others.
_DEAD_CONNECTION = _CLIENT_GO + "notice a dead connection"
_CLIENT_REQUESTS = {
    "get pod": ("get", "l100"),
    "create pod": ("create", "bench"),
    "update pod": ("update", "bench"),
    "create custom": ("create-custom", "bench"),
    "apply custom": ("apply-custom", "bench"),
}
#: Row name -> a function that runs the workload once.
WORKLOADS: dict[str, Callable[[Bench], Figures]] = {
    _CLIENT_GO + "first sync of 5,000 pods": methodcaller("first_sync"),
    _DEAD_CONNECTION: methodcaller("client_go", "dead-connection", "l100", once=True),  # after the restarts
    _CLIENT_GO + "informer syncs 5,000 pods": methodcaller("client_go", "informer", "l5000"),
    _CLIENT_GO + "list 1,000 pods": methodcaller("client_go", "list", "l1000"),
    _CLIENT_GO + "start 50 informers": methodcaller("client_go", "operator", "l100"),
    _CLIENT_GO + "an update to 50 watches": methodcaller("client_go", "watch", "l1000"),
    **{
        f"{_CLIENT_GO}{name}, {n} in flight": methodcaller("client_go", *request, n)
        for name, request in _CLIENT_REQUESTS.items()
        for n in (1, 32)
    },
    **{name: methodcaller("http", 1, "GET", _PODS % arguments) for name, arguments in _LISTS.items()},
    **{
        f"{name}, {n} in flight": methodcaller("http", n, *request)
        for name, request in _REQUESTS.items()
        for n in (1, 32)
    },
    "watch: 1 writer, 100 watchers": methodcaller("watch", 100, 1, 200),
    "watch: 32 writers, 100 watchers": methodcaller("watch", 100, 32, 200),
    "watch: 1 writer, 500 watchers": methodcaller("watch", 500, 1, 200),
}


def measure_footprint(bench: Bench, server: ApiServer) -> Iterator[tuple[str, float, str]]:
    """Measure memory and start-up time with 10,000 pods, and the cost of idle watches."""
    bench.call("http", 1, 1, 0, "DELETE", _PODS % ("bench", ""))
    bench.fill("/api/v1/namespaces/bench/pods", pod("more-{i}"), 10_000 - sum(PODS.values()))
    yield "memory after the load, 10,000 pods", bench.memory(), "MiB"
    server.stop()
    began = time.monotonic()
    server.start()
    yield "start with 10,000 pods to /readyz", time.monotonic() - began, "s"
    empty = bench.memory()
    yield "memory after a start with 10,000 pods", empty, "MiB"
    with bench.idle_watches(2000, "/api/v1/namespaces/watched/configmaps?watch=1&allowWatchBookmarks=true"):
        yield "memory of an idle watch", (bench.memory() - empty) * 1024 / 2000, "KiB"
        before = cpu_seconds(pid_of(server))
        began = time.monotonic()
        time.sleep(10)
        yield (
            "CPU of 2,000 idle watches",
            (cpu_seconds(pid_of(server)) - before) / (time.monotonic() - began) * 100,
            "% of a core",
        )


def start_side(stack: ExitStack, side: str, load: Path, flags: argparse.Namespace) -> tuple[Bench, ApiServer]:
    """Start one side: ``real``, ``baseline``, or our API server on the named store. ``stack`` stops it."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="api-bench-")))
    store: Store
    if side == "baseline":
        store = BaselineStore(flags.baseline, folder / "store")
    else:
        store = Store(folder / "store", "etcd" if side == "real" else side)
    common = (folder, store, Pki(folder / "pki"), "--authorization-mode=Node,RBAC")
    server: ApiServer
    if side == "real":
        server = KubeApiServer(*common)
    elif side == "baseline":
        server = BaselineApiServer(flags.baseline, *common)
    else:
        server = ApiServer(*common, *flags.flag)
    for process in (store, server):
        stack.callback(process.stop)
        process.start()
    (folder / "pod.json").write_text(pod(""))
    return Bench(load, server, flags.seconds, flags.client), server


def fill_side(bench: Bench, server: ApiServer) -> None:
    # Before the pods, because kube-apiserver delays a new kind's first creates.
    bench.fill("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json.dumps(_WIDGETS), 1)
    for name in NAMESPACES:
        bench.fill("/api/v1/namespaces", json.dumps({"metadata": {"name": name}}), 1)
        account = {"metadata": {"name": "default"}, "automountServiceAccountToken": name == _MIXED}
        bench.fill(f"/api/v1/namespaces/{name}/serviceaccounts", json.dumps(account), 1)
    for name, count in PODS.items():
        if name == _MIXED:
            podmix.fill(server.kubeconfig, name, count)
        else:
            bench.fill(_PODS % (name, ""), pod("pod-{i}"), count)
    bench.fill(_MAPS, CONFIG_MAP % "m{i}", 32)


def compare(benches: dict[str, Bench], workload: Callable[[Bench], Figures], runs: int) -> dict[str, Figures]:
    """Run a workload on each side in turn. Return each side's medians, and its rate's ``ratio`` to the real one."""
    turns = [{side: workload(bench) for side, bench in benches.items()} for _ in range(runs)]
    if "real" in benches:
        for turn in turns:
            for figures in turn.values():
                figures["ratio"] = figures["rate"] / turn["real"]["rate"]
    return {side: median([turn[side] for turn in turns]) for side in benches}


def format_cell(side: str, figures: Figures) -> str:
    if "seconds" in figures:
        return f"{side:20}{figures['seconds']:7.1f} s"
    ratio = f" x{figures['ratio']:5.2f}" if "ratio" in figures else ""
    if figures.get("repeated"):
        closed = f" (closed a watch in {figures['repeated']:.0f} runs, which were repeated)"
    else:
        closed = ""
    cpu = f"{figures['server_us']:.0f} + {figures['store_us']:.0f}"
    if "client_us" in figures:
        cpu += f" (client {figures['client_us']:.0f})"
    return f"{side:20}{figures['rate']:7.1f}/s{ratio}, p50 {figures['p50']:6.2f} ms, {cpu:>12} us{closed}"


def progress(flags: argparse.Namespace, text: str) -> None:
    if not flags.json:
        print(text, flush=True)


def compile_load_generator(folder: Path) -> Path:
    program = folder / "load"
    source = Path(__file__).with_name("load.c")
    subprocess.run(["gcc", "-O2", "-o", str(program), str(source), "-lssl", "-lcrypto"], check=True)
    return program


def build_client(folder: Path) -> Path:
    """Build ``clientgo`` in a copy of its source, which keeps ``go.sum`` out of the checkout."""
    source = shutil.copytree(Path(__file__).with_name("clientgo"), folder / "clientgo")
    environment = os.environ | {"CGO_ENABLED": "0"}  # conda-forge's go would call a C compiler that it does not install
    for command in (["go", "mod", "tidy"], ["go", "build", "-o", "clientgo"]):
        if subprocess.run(command, cwd=source, env=environment, check=False).returncode:
            raise SystemExit(f"`{' '.join(command)}` failed; pass a built clientgo with --client, or --no-client")
    return source / "clientgo"


def parse_flags() -> argparse.Namespace:
    """Parse the command line, and check that the programs that it needs are installed."""
    parser = argparse.ArgumentParser(prog="benchmarks.api", description=__doc__.partition("\n")[0])
    parser.add_argument("--store", nargs="*", choices=("etcd_raft", "etcd"), default=["etcd_raft"], help="our server's")
    parser.add_argument("--alone", action="store_true", help="do not run the real kube-apiserver")
    parser.add_argument("--baseline", type=Path, help="another installed checkout, whose servers are one more side")
    parser.add_argument("--http1", action="store_true", help="run the client-go rows over HTTP/1.1 too")
    parser.add_argument("--seconds", type=float, default=2.0, help="how long one run of a workload takes")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--only", default="", help="a regular expression for the start of the rows' names")
    parser.add_argument("--flag", action="append", default=[], help="a flag for our API server")
    parser.add_argument("--client", type=Path, help="the binary of benchmarks/clientgo (default: build it)")
    parser.add_argument("--no-client", action="store_true", help="leave out the rows that go through client-go")
    parser.add_argument("--json", action="store_true")
    tables.add_samples_option(parser)
    flags = parser.parse_args()
    if flags.baseline and not (flags.baseline / ".venv").is_dir():
        parser.error(f"--baseline: {flags.baseline} has no .venv; run ./mk8s version there first")
    if must_build_client(flags) and not shutil.which("go"):
        parser.error("the client-go rows need go on the PATH (conda-forge: go), or --client; or pass --no-client")
    if not flags.alone and not (shutil.which("kube-apiserver") and shutil.which("etcd")):
        parser.error(
            "kube-apiserver and etcd must be on the PATH (conda-forge: kubernetes-server, etcd), or pass --alone"
        )
    return flags


def selected_workloads(flags: argparse.Namespace) -> dict[str, Callable[[Bench], Figures]]:
    return {
        name: workload
        for name, workload in WORKLOADS.items()
        if re.match(flags.only, name) and not (flags.no_client and name.startswith(_CLIENT_GO))
    }


def must_build_client(flags: argparse.Namespace) -> bool:
    return flags.client is None and any(name.startswith(_CLIENT_GO) for name in selected_workloads(flags))


def measure_rows(benches: dict[str, Bench], flags: argparse.Namespace) -> Iterator[tuple[str, dict[str, Figures]]]:
    """Run the selected workloads, and yield each row's name and its figures by side."""
    client_benches = dict(benches)
    if flags.http1:
        client_benches |= {f"{side}, HTTP/1.1": bench.over_http1() for side, bench in benches.items()}
        client_benches.pop("baseline, HTTP/1.1", None)
    waiting = {}
    with ThreadPoolExecutor(len(client_benches)) as threads:
        for name, workload in selected_workloads(flags).items():
            if name == _DEAD_CONNECTION:
                waiting = {side: threads.submit(workload, bench) for side, bench in client_benches.items()}
                continue
            try:
                yield name, compare(client_benches if name.startswith(_CLIENT_GO) else benches, workload, flags.runs)
            except WatchClosed as error:
                print(f"{name:40}not measured: {error}", file=sys.stderr)
        if waiting:
            yield _DEAD_CONNECTION, {side: {"seconds": run.result()["p50"] / 1000} for side, run in waiting.items()}


def rates(results: dict[str, dict[str, Figures]]) -> tables.Samples:
    """Return the median rate of each row that has one."""
    columns = {"etcd_raft": "minik8s", "etcd": "minik8s with etcd", "real": "kube-apiserver"}
    samples = tables.new_samples()
    for side, rows in results.items():
        for name, figures in rows.items():
            if "rate" in figures:
                samples[f"{name}, per second"][columns.get(side, side)].append(figures["rate"])
    return samples


def main() -> int:
    flags = parse_flags()
    sides = [*flags.store, *(["baseline"] if flags.baseline else []), *([] if flags.alone else ["real"])]
    results: dict[str, dict[str, Figures]] = {side: {} for side in sides}
    with ExitStack() as stack:
        programs = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="api-load-")))
        load = compile_load_generator(programs)
        if must_build_client(flags):
            flags.client = build_client(programs)
        running = {side: start_side(stack, side, load, flags) for side in sides}
        progress(flags, f"filling {', '.join(sides)}")
        with ThreadPoolExecutor() as threads:
            list(threads.map(lambda side: fill_side(*side), running.values()))
        for name, row in measure_rows({side: bench for side, (bench, _) in running.items()}, flags):
            progress(flags, name)
            for side, figures in row.items():
                progress(flags, f"    {format_cell(side, figures)}")
                results.setdefault(side, {})[name] = figures
        for side in () if flags.only else flags.store:
            for name, value, unit in measure_footprint(*running[side]):
                results[side][name] = {"value": value}
                progress(flags, f"{side}: {name}: {value:.2f} {unit}")
    if flags.json:
        print(json.dumps(results, indent=2))
    tables.save(rates(results), flags.samples)
    return 0


if __name__ == "__main__":
    sys.exit(main())
