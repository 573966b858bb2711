"""The groups of flags that the local commands share."""

import os
from collections.abc import Callable, Sequence
from typing import Any

from minik8s.api import hollowbehavior
from minik8s.cli import flags
from minik8s.cli.flags import FlagError, Options


def _read_etcd(text: str) -> int | str:
    if "://" not in text and not text.isdecimal():
        raise ValueError("expected a number, or a URL such as https://10.0.0.5:2379")
    return text if "://" in text else int(text)


def _checked_by(parse: Callable[[str], object]) -> Callable[[str], str]:
    """Return a reader that keeps the text, once ``parse`` has accepted it."""

    def read(text: str) -> str:
        parse(text)
        return text

    return read


class NameOptions(Options):
    name: str | None = flags.optional(str, "name of the cluster (default: the running one)")


class ListPhasesFlags(Options):
    dry_run: bool = flags.boolean("run the checks and list the phases, without changing the cluster")


class ClusterFlags(Options):
    """The flags that ``up`` and ``with`` share."""

    nodes: int | None = flags.optional(
        flags.read_integer, "number of nodes (default: 1; 0: control plane only)", placeholder="N"
    )
    hollow_nodes: int | None = flags.optional(
        flags.read_integer, "number of hollow nodes, whose pods only pretend to run", placeholder="N"
    )
    hollow_start_time: str | None = flags.optional(
        _checked_by(hollowbehavior.parse_start_time),
        "how long a container takes to start there (default: 0s)",
        placeholder="DURATION",
    )
    hollow_crash_rate: str | None = flags.optional(
        _checked_by(hollowbehavior.parse_crash_rate),
        "crashes per container and hour there (default: 0)",
        placeholder="RATE",
    )
    hollow_cpu_usage: str | None = flags.optional(
        _checked_by(hollowbehavior.parse_usage),
        "CPU of a container there: 250m, or 80% of its request (default: 10m)",
        placeholder="AMOUNT",
    )
    hollow_memory_usage: str | None = flags.optional(
        _checked_by(hollowbehavior.parse_usage),
        "memory of a container there, likewise (default: 32Mi)",
        placeholder="AMOUNT",
    )
    hollow_taint: str | None = flags.choice(
        ("true", "false"),
        "keep pods off hollow nodes unless they tolerate minik8s.io/hollow (default: if there are real nodes)",
    )
    etcd: int | str | None = flags.optional(
        _read_etcd,
        "number of store members (1, 3, 5 or 7; default: 1), or external etcd URLs: https://10.0.0.5:2379,...",
        placeholder="N|URLS",
    )
    etcd_cafile: str | None = flags.optional(str, "CA of the external etcd", placeholder="FILE")
    etcd_certfile: str | None = flags.optional(str, "client certificate for it", placeholder="FILE")
    etcd_keyfile: str | None = flags.optional(str, "key of that certificate", placeholder="FILE")
    apiservers: int | None = flags.optional(flags.read_integer, "number of API servers (default: 1)", placeholder="N")
    runtime: str | None = flags.choice(("native", "docker", "containerd"), "container runtime (default: native)")
    container_runtime_endpoint: str | None = flags.optional(
        str,
        "use an existing containerd or CRI-O, such as unix:///run/containerd/containerd.sock (default: start one)",
        placeholder="SOCKET",
    )
    provider: str | None = flags.choice(
        ("supervisor", "compose"),
        "what runs the components (default: supervisor; for up, compose where only Docker can run pods)",
    )
    layout: str | None = flags.choice(
        ("kubeadm",), "give each node its own files, and run the control plane, the proxy and DNS in pods"
    )
    upstream: list[str] = flags.string_array(
        "run this upstream binary as apiserver, scheduler, controllers, kubelet or proxy, or on one node as "
        "kubelet-NODE or proxy-NODE; an empty PATH selects minik8s's own again",
        placeholder="COMPONENT=PATH",
    )
    kubernetes_version: str | None = flags.optional(
        str,
        "download upstream's control plane of this version, such as 1.33 or v1.33.4, and run it with our nodes",
        placeholder="VERSION",
    )
    subnet: str | None = flags.optional(
        str, "the /16 of nodes and pods (default: 10.64.0.0/16 if free)", placeholder="CIDR"
    )
    service_cidr: str | None = flags.optional(
        str, "the range of a new cluster's Services (default: 10.96.0.0/16 if free)", placeholder="CIDR"
    )
    api_port: int | None = flags.optional(
        flags.read_integer, "port of the API server (default: 6443 if free)", placeholder="PORT"
    )
    registry: bool | None = flags.negatable("run a registry that has one name on this machine, on nodes and in pods")
    open_registry: bool | None = flags.negatable("let every account of this machine push to that registry")
    registry_port: int | None = flags.optional(
        flags.read_integer, "port of that registry (default: 5111 if free)", placeholder="PORT"
    )
    filename: list[str] = flags.string_array(
        "apply this manifest once the cluster is ready", placeholder="MANIFEST", short="f"
    )
    config: str | None = flags.optional(
        str, "cluster configuration file (-: standard input); see docs/user/configuration.md", placeholder="FILE"
    )
    timeout: float | None = flags.optional(
        flags.read_seconds,
        "how long to wait (default, or 0: until there has been no progress for 2m)",
        placeholder="DURATION",
    )
    no_wait: bool = flags.boolean("do not wait for the workloads of -f to start")

    # Only ``up`` declares these as flags. The name is None until the configuration file has been read.
    name: Any = None
    listen: Sequence[str] = ()
    publish_services: bool | None = None
    boot: bool = False
    merge_kubeconfig: bool = False
    dry_run: bool = False

    def check(self) -> None:
        """Raise FlagError if the flags do not fit together."""
        has_etcd_files = self.etcd_cafile or self.etcd_certfile or self.etcd_keyfile
        if has_etcd_files and not isinstance(self.etcd, str):
            raise FlagError(
                "--etcd-cafile, --etcd-certfile and --etcd-keyfile require --etcd to be the URL of an external etcd"
            )
        for manifest in self.filename:
            is_file = manifest != "-" and "://" not in manifest
            if is_file and not os.path.exists(manifest):
                raise FlagError(f"-f {manifest}: there is no such file")

    def hollow_behavior(self) -> dict[str, str]:
        """Return the ``--hollow-*`` flags that were given, other than the number, by their names without the prefix."""
        values = {"start-time": self.hollow_start_time, "crash-rate": self.hollow_crash_rate}
        values |= {"cpu-usage": self.hollow_cpu_usage, "memory-usage": self.hollow_memory_usage}
        values |= {"taint": self.hollow_taint}
        return {name: value for name, value in values.items() if value}
