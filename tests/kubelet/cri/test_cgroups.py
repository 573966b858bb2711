"""The cgroups of nodes that share a machine."""

import itertools
import os
from pathlib import Path

import pytest

from minik8s.kubelet.cri.native import cgroups
from minik8s.kubelet.cri.native.cgroups import Cgroups
from minik8s.kubelet.cri.shim import processes
from minik8s.kubelet.criapi import LinuxResources, PodSandboxConfig, PodSandboxMetadata
from minik8s.util.linux.cgroups import Hierarchies


def test_cgroup_creation_survives_concurrent_removal_of_the_shared_root(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hierarchies = Hierarchies(1, {"cpu": str(tmp_path)})
    leaving, make = [Cgroups(hierarchies, "old")], os.mkdir
    leaving[0].create("pod", LinuxResources())

    def overtaken(path: str, mode: int) -> None:
        if leaving:
            leaving.pop().remove()
        make(path, mode)

    monkeypatch.setattr(os, "mkdir", overtaken)
    Cgroups(hierarchies, "new").create("pod", LinuxResources())
    assert list(tmp_path.glob("*/*/*")) == [tmp_path / "mk8s/new/pod"]


@pytest.mark.parametrize("controllers", ["cpu memory pids", "cpu pids"])
def test_delegated_cgroup_moves_processes_to_a_leaf_and_enables_available_controllers(
    tmp_path, monkeypatch, controllers
):
    for name, text in (("controllers", controllers + " io"), ("type", "domain"), ("procs", "41\n")):
        (tmp_path / f"cgroup.{name}").write_text(text)
    written = []
    monkeypatch.setattr(cgroups, "_write", lambda path, value: written.append((os.path.relpath(path, tmp_path), value)))
    Cgroups(Hierarchies(2, {"": str(tmp_path)}), "n").create(
        "pod", LinuxResources(cpu_shares=819, memory_limit_in_bytes=9)
    )
    enabled = "+" + controllers.replace(" ", " +") + " +io"
    assert written[:4] == [
        ("daemons/cgroup.procs", "41"),
        *((f"{parent}cgroup.subtree_control", enabled) for parent in ("", "mk8s/", "mk8s/n/")),
    ]
    assert ("mk8s/n/pod/cpu.weight", "32") in written
    assert (("mk8s/n/pod/memory.max", "9") in written) == ("memory" in controllers)


@pytest.mark.parametrize(("version", "file", "value"), [(1, "cpu.shares", "32768"), (2, "cpu.weight", "313")])
def test_the_weight_of_all_pods_grows_with_the_cpus(tmp_path, monkeypatch, version, file, value):
    (tmp_path / "cgroup.controllers").write_text("cpu")
    written = {}
    monkeypatch.setattr(cgroups, "_write", written.__setitem__)
    monkeypatch.setattr(os, "cpu_count", lambda: 8)
    node = Cgroups(Hierarchies(version, {"cpu" if version == 1 else "": str(tmp_path)}), "n")
    node.create_for_pod("pod", PodSandboxConfig(PodSandboxMetadata("pod", "uid", "default")))
    assert written[f"{tmp_path}/mk8s/{file}"] == value


@pytest.mark.parametrize(("exits_per_poll", "survivors"), [(1, 0), (0, 20)])
def test_kill_waits_for_as_long_as_processes_exit(monkeypatch, exits_per_poll, survivors):
    polls = itertools.count()
    monkeypatch.setattr(processes, "_kill_if_still_listed", lambda pids, listed: None)
    assert len(processes.kill_listed(lambda: set(range(next(polls) * exits_per_poll, 20)), 0)) == survivors
