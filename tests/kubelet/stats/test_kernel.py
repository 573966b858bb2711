"""Tests of reading cgroups of both versions, from files in the kernel's formats."""

import pytest

from minik8s.kubelet.stats import kernel
from minik8s.util.linux.cgroups import Hierarchies

V1 = {
    "cpuacct.usage": "2500000000",
    "cpu.stat": "nr_periods 40\nnr_throttled 10\nthrottled_time 1500000000\n",
    "cpu.cfs_quota_us": "50000",
    "cpu.cfs_period_us": "100000",
    "memory.usage_in_bytes": "9000",
    "memory.stat": "cache 1\nrss 1\ntotal_cache 4000\ntotal_rss 5000\ntotal_swap 7\ntotal_inactive_file 3000\n",
    "memory.limit_in_bytes": "9223372036854771712",
    "memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n",
    "blkio.throttle.io_service_bytes_recursive": "0:0 Read 512\n0:0 Write 8192\n0:0 Total 8704\nTotal 8704\n",
    "blkio.throttle.io_serviced_recursive": "0:0 Read 1\n0:0 Write 2\n0:0 Total 3\nTotal 3\n",
}
V2 = {
    "cpu.stat": "usage_usec 2500000\nnr_periods 40\nnr_throttled 10\nthrottled_usec 1500000\n",
    "cpu.max": "50000 100000\n",
    "memory.current": "9000",
    "memory.stat": "anon 5000\nfile 4000\ninactive_file 3000\n",
    "memory.swap.current": "7",
    "memory.max": "max\n",
    "memory.events": "low 0\nhigh 0\nmax 9\noom 2\noom_kill 2\n",
    "io.stat": "0:0 rbytes=512 wbytes=8192 rios=1 wios=2 dbytes=0 dios=0\n",
}
EXPECTED = {
    "cpu_usage_seconds_total": 2.5,
    "cpu_cfs_periods_total": 40,
    "cpu_cfs_throttled_periods_total": 10,
    "cpu_cfs_throttled_seconds_total": 1.5,
    "spec_cpu_quota": 50000,
    "spec_cpu_period": 100000,
    "memory_working_set_bytes": 6000,
    "memory_rss": 5000,
    "memory_cache": 4000,
    "memory_swap": 7,
    "spec_memory_limit_bytes": 0,
    "oom_events_total": 2,
    "fs_reads_bytes_total": 512,
    "fs_writes_bytes_total": 8192,
    "fs_reads_total": 1,
    "fs_writes_total": 2,
}


def read(folder, version, files):
    """Write the files of the cgroup ``/pod1/c0ffee``, and return its metrics for a process in a cgroup below it."""
    for name, text in files.items():
        directory = folder / (name.partition(".")[0] if version == 1 else "") / "pod1/c0ffee"
        directory.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    if version == 1:
        mounts = {name: str(folder / name) for name in ("cpu", "cpuacct", "memory")}
        hierarchies, lines = (
            Hierarchies(1, mounts, others=[str(folder / "blkio")]),
            ("cpu,cpuacct", "memory", "blkio", ""),
        )
    else:
        hierarchies, lines = Hierarchies(2, {"": str(folder)}), ("",)
    cgroup = kernel.locate("".join(f"0:{line}:/pod1/c0ffee/init.scope\n" for line in lines), "c0ffee", hierarchies)
    assert cgroup.name == "/pod1/c0ffee"
    return {name.removeprefix("container_"): value for (name, _), value in kernel.of_cgroup(cgroup).items()}


@pytest.mark.parametrize(("version", "files"), [(1, V1), (2, V2)])
def test_both_cgroup_versions_give_the_same_metrics(tmp_path, version, files):
    found = read(tmp_path, version, files)
    assert {name: found.get(name) for name in EXPECTED} == EXPECTED
    assert "threads" not in found  # its file is missing


@pytest.mark.parametrize(
    ("version", "files"), [(1, V1 | {"cpu.cfs_quota_us": "-1"}), (2, V2 | {"cpu.max": "max 100000"})]
)
def test_a_container_without_a_cpu_limit_has_no_throttling_series(tmp_path, version, files):
    assert [name for name in read(tmp_path, version, files) if "cfs" in name or "quota" in name] == []


def test_a_cgroup_that_is_not_the_containers_own_is_not_measured(tmp_path):
    (tmp_path / "user.slice").mkdir()
    assert kernel.locate("0::/user.slice\n", "c0ffee", Hierarchies(2, {"": str(tmp_path)})) is None


def test_a_kubelet_in_its_own_cgroup_namespace_finds_the_cgroup_in_the_machines_files(tmp_path, monkeypatch):
    directory = tmp_path / "cgroups/system.slice/docker-c0ffee.scope"
    directory.mkdir(parents=True)
    monkeypatch.setattr(kernel, "HOST_ROOT", str(tmp_path))
    found = kernel.locate("0::/../docker-c0ffee.scope\n", "c0ffee", Hierarchies(2, {"": "/cgroups"}))
    assert found.directories == {"": directory}
