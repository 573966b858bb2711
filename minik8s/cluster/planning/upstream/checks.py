"""Refuses an upstream binary that could not run in this cluster, before anything is started or stored."""

import os
import re
import shutil
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from minik8s.api.proxymodes import NFTABLES
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.components import components
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import HostBridge
from minik8s.util.host import programs

_TIMEOUT = 120.0
_USAGE = re.compile(r"^Usage:\s+(\S+) \[flags\]", re.MULTILINE)
_REFUSAL = re.compile(r"unknown flag: --[\w-]+|invalid argument .*")
#: The longest path of containerd's socket: it has a second one with the suffix ``.ttrpc``.
_MAX_SOCKET = 101
#: Flags of our kubelet -> the fields of the cluster file that set them.
_FIELDS = {"node-capacity": "cpu and memory", "node-mounts": "extraMounts", "machine-registries": "registries"}


def check_names(spec: Spec, names: list[str]) -> None:
    """Raise ClusterError unless each name is that of a component, or of one of the cluster's processes."""
    known = list(dict.fromkeys([*selection.BINARIES, *selection.replaceable(spec)]))
    for name in names:
        if name not in known:
            store = "; for another etcd, use --etcd URL" if name == "etcd" else ""
            raise ClusterError(f"--upstream: there is no component {name!r}; use one of {', '.join(known)}{store}")


def preflight(spec: Spec, home: Home) -> None:
    """Raise ClusterError if this machine or cluster cannot run one of the binaries, or a binary refuses its flags."""
    for name, program in selection.programs(spec).items():
        if problem := _file_problem(program) or _cluster_problem(spec, home, name):
            raise ClusterError(_message(name, program, problem))
    # The ports of a new cluster have not been chosen yet.
    ports = defaultdict(int, spec.preferred_ports() | spec.ports)
    processes = [process for process in components(replace(spec, ports=ports), home) if process.program]
    names = {(selection.component_of(process.name), process.program): process.name for process in reversed(processes)}
    for (component, program), name in names.items():
        if not _is_verified(component, program) and (problem := _identity_problem(component, program)):
            raise ClusterError(_message(name, program, problem))
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for process, problem in zip(processes, pool.map(_flag_problem, processes), strict=True):
            if problem:
                raise ClusterError(_message(process.name, process.program, problem))


def _is_verified(component: str, program: str) -> bool:
    """Return whether ``program`` was checked to be this component when it was downloaded."""
    return program.startswith(f"{selection.cache()}/") and program.endswith(f"/{selection.BINARIES[component]}")


def _message(name: str, program: str, problem: str) -> str:
    return f"{name} cannot be upstream's {program}: {problem}\n(--upstream {name}= selects minik8s's own)"


def _file_problem(program: str) -> str:
    if not os.path.exists(program):
        return "there is no such file; --kubernetes-version downloads a control plane"
    if os.path.isdir(program):
        return "it is a directory; name the binary in it"
    return "" if os.access(program, os.X_OK) else "it is not executable"


def _cluster_problem(spec: Spec, home: Home, name: str) -> str:
    component, _, node = name.partition("-")
    if component == "apiserver" and spec.config.fault_injection:
        return "fault injection is a part of minik8s's API server"
    if component not in ("kubelet", "proxy"):
        return ""
    if component == "kubelet" and spec.config.kind:
        return "it takes every hostPath from this machine, which a node of kind must not: use mk8s up"
    if not isinstance(spec.network, HostBridge):
        return "it needs root, and nodes with network namespaces of their own"
    if component == "proxy" and spec.proxy_mode is NFTABLES:
        return "" if shutil.which("nft") else "nft is missing (Debian package nftables)"
    if not spec.iptables and not (component == "proxy" and spec.nftables):
        return "iptables is missing (Debian package iptables)"
    return _runtime_problem(home, node) if component == "kubelet" else ""


def _runtime_problem(home: Home, node: str) -> str:
    if missing := [command for command in ("containerd", "ctr", "runc") if shutil.which(command) is None]:
        return (
            f"it runs pods in containerd, and {missing[0]} is missing (Debian and Ubuntu: apt-get install containerd)"
        )
    socket = selection.runtime_endpoint(home, node).removeprefix("unix://")
    if len(os.fsencode(socket)) > _MAX_SOCKET:
        return f"the path of its containerd's socket, {socket}, may have {_MAX_SOCKET} bytes: shorten MK8S_HOME"
    return ""


def _run(*command: str) -> tuple[int, str]:
    """Return a command's exit code and output, or 1 and the reason why it did not run."""
    try:
        result = programs.run(command, timeout=_TIMEOUT)
    except OSError as error:
        return 1, error.strerror or str(error)
    return result.code, (result.stdout + result.stderr).decode(errors="replace").strip()


def _identity_problem(component: str, program: str) -> str:
    """Return why ``program`` is not upstream's binary for ``component``; empty if it is."""
    code, output = _run(program, "--version")
    if code or "Kubernetes v" not in output:
        first_line = output.partition("\n")[0]
        return f"it is no Kubernetes component: --version gives {first_line!r}"
    wanted = selection.BINARIES[component]
    _, help_text = _run(program, "--help")
    usage = _USAGE.search(help_text)
    actual = usage[1] if usage else wanted
    if actual != wanted and actual in selection.BINARIES.values():
        return f"it is {actual}, not {wanted}"
    return ""


def _flag_problem(process: Process) -> str:
    """Return why the binary cannot run with its flags; empty if it can. With ``--version`` it only parses them."""
    for flag in process.flags:
        if field := _FIELDS.get(flag.removeprefix("--").partition("=")[0]):
            return f"only minik8s's kubelet supports {field} in the cluster file"
    code, output = _run(process.program, *process.flags, "--version")
    if not code:
        return ""
    refusal = _REFUSAL.search(output)
    last_line = output.rpartition("\n")[2] or f"exit code {code}"
    return f"it refuses its flags: {refusal[0] if refusal else last_line}"
