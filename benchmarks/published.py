"""The benchmarks that :mod:`benchmarks.publish` runs, and the text that each gives to the manual and the README."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from benchmarks import tables

PAGE = "docs/reference/performance.md"
README = "README.md"

_UPSTREAM = ("upstream", "unthrottled")
_README_COLUMNS = {"root": "minik8s", "upstream": "upstream Kubernetes"}
#: The ends of the names of the README's rows. Their beginnings have sizes, which a trial changes.
_README_ROWS = ("pod to its end, s", "are ready, s", "idle cluster, MiB")

#: Each program's version, by its name.
type Versions = Mapping[str, str]


@dataclass(frozen=True)
class Benchmark:
    """A module of ``benchmarks`` that takes ``--samples``, and how to run it."""

    module: str
    #: ``{rounds}`` stands for the rounds.
    arguments: str
    rounds: int
    #: Options that a trial appends, to shrink the work.
    trial: str = ""
    #: The programs that it needs, as names on the PATH or as absolute paths.
    programs: tuple[str, ...] = ()
    #: The software whose versions its table names.
    versions: tuple[str, ...] = ()
    #: The columns that also get their ratio to ours.
    peers: tuple[str, ...] = ()
    #: The options of ``publish`` that it takes too.
    passed_on: tuple[str, ...] = ()
    as_plain_user: bool = False
    uses_pasta: bool = False
    #: Returns its block of the README, from the figures, the versions and a description of the machine.
    readme: Callable[[tables.Samples, Versions, str], str] | None = None

    @property
    def pages(self) -> tuple[str, ...]:
        return (PAGE, README) if self.readme else (PAGE,)


def _pods_in_readme(samples: tables.Samples, _versions: Versions, machine: str) -> str:
    rows = [row for ending in _README_ROWS for row in samples if row.endswith(ending)]
    if len(rows) != len(_README_ROWS):
        raise ValueError(f"the README needs one row for each of {_README_ROWS}")
    chosen = {row: {column: samples[row][side] for side, column in _README_COLUMNS.items()} for row in rows}
    return (
        f"{tables.table(chosen)}\n\n"
        f"Each has one node, as root on {machine}. Upstream runs on containerd and runc, while minik8s runs containers"
        f" itself. [Performance]({PAGE}) gives the method and all results, also those where minik8s is slower."
    )


_CONTROL_PLANE = ("kubectl", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy")
_ID_MAPS = ("newuidmap", "newgidmap")
_COMPOSE = ("curl", "iptables", "mmdebstrap", "runc")

#: By the name of the table and of its markers. The sizes keep the whole run to about 90 minutes on two cores.
BENCHMARKS = {
    "pods": Benchmark(
        "pods",
        "--runs {rounds}",
        rounds=3,
        trial="--scale 0.03",
        programs=(*_CONTROL_PLANE, "etcd", "runc", "/usr/lib/cni/bridge", "busybox", "curl", "iptables"),
        versions=("Kubernetes", "etcd", "containerd", "runc", "CNI plugins", "Docker"),
        peers=_UPSTREAM,
        passed_on=("real",),
        readme=_pods_in_readme,
    ),
    "start": Benchmark("startup_pairs", "--pairs {rounds}", rounds=5, programs=_ID_MAPS, as_plain_user=True),
    "compose": Benchmark(
        "compose", "--only start --rounds {rounds}", rounds=3, programs=_COMPOSE, versions=("Docker",)
    ),
    "compose-image": Benchmark(
        "compose", "--only image --rounds {rounds}", rounds=1, programs=_COMPOSE, versions=("Docker",)
    ),
    "images": Benchmark(
        "images",
        "--runs {rounds} --no-root",
        rounds=3,
        trial="--files 200",
        programs=(*_ID_MAPS, "docker-registry", "busybox", "runc", "tar"),
        versions=("Docker",),
    ),
    "edit": Benchmark(
        "edit",
        "--edits {rounds}",
        rounds=3,
        programs=(*_ID_MAPS, "buildah", "busybox", "curl", "runc", "iptables"),
        versions=("Buildah", "Docker"),
    ),
    "api": Benchmark(
        "api",
        "--runs {rounds} --seconds 0.5 --only 'client-go: (?!notice)'",
        rounds=3,
        trial="--seconds 0.05",
        programs=("kube-apiserver", "etcd", "gcc", "openssl"),
        versions=("Kubernetes", "etcd", "client-go"),
        peers=("kube-apiserver",),
        passed_on=("client",),
    ),
    "commands": Benchmark(
        "commands",
        "--runs {rounds}",
        rounds=3,
        trial="--applications 2",
        programs=("kubectl", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"),
        versions=("Kubernetes", "etcd"),
        peers=("kubectl on upstream", "`mk8s`"),
        passed_on=("real",),
    ),
    "store": Benchmark(
        "store",
        "--rounds {rounds} --seconds 0.3",
        rounds=3,
        trial="--seconds 0.05 --keys 1000",
        programs=("etcd",),
        versions=("etcd",),
        peers=("etcd",),
    ),
    "hollow": Benchmark(
        "scale",
        "--scenario density --nodes 100 1000 --pods-per-node 10 --latency-pods 100",
        rounds=1,
        trial="--nodes 5 50 --latency-pods 5 --rest 1",
    ),
    "growth": Benchmark(
        "growth", "--size 20", rounds=1, trial="--size 1 --only ^ConfigMap", programs=("curl", "python3")
    ),
    "engine": Benchmark(
        "dockerpods",
        "--rounds {rounds} --pods 30 --lines 1000000",
        rounds=1,
        trial="--pods 2 --lines 1000",
        programs=("busybox", "curl", "runc", "iptables"),
        versions=("Docker",),
        peers=("the engine alone",),
    ),
    "network": Benchmark(
        "rootless",
        "--rounds {rounds} --seconds 0.5",
        rounds=3,
        trial="--seconds 0.1",
        programs=(*_ID_MAPS, "pasta", "python3"),
        versions=("pasta",),
        peers=("pasta",),
        as_plain_user=True,
        uses_pasta=True,
    ),
}
