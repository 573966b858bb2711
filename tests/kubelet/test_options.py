from pathlib import Path

import pytest

from minik8s.kubelet.node import machine
from minik8s.kubelet.options import read
from minik8s.kubelet.thresholds import Observations, PressureTracker
from tests.kubelet.making import NEEDED


def test_upstreams_flags_are_understood() -> None:
    options = read(
        [
            *NEEDED, "--node-labels=a=b,example.com/c=", "--register-with-taints=k=v:NoSchedule,x:NoExecute",
            "--cluster-dns", "10.96.0.10", "--node-status-update-frequency=1m30s", "--max-pods=5", "-v=4",
            "--container-log-max-size=1Mi", "--eviction-hard=memory.available<1Gi,nodefs.available<10%",
        ]
    )  # fmt: skip
    assert options.node_name == "node-1"
    assert options.node_ips == ["10.0.0.1"]
    assert options.node_labels == {"a": "b", "example.com/c": ""}
    assert options.taints == [
        {"key": "k", "effect": "NoSchedule", "value": "v"},
        {"key": "x", "effect": "NoExecute"},
    ]
    assert (options.cluster_dns, options.status_update_frequency) == (("10.96.0.10",), 90.0)
    assert (options.max_pods, options.verbosity, options.log_max_size) == (5, 4, 1 << 20)
    assert options.eviction_hard == {"memory.available": "1Gi", "nodefs.available": "10%"}


@pytest.mark.parametrize(
    "wrong",
    [
        "--node-labels=a",
        "--node-labels=a=b c",
        "--register-with-taints=k=v",
        "--eviction-hard=memory.available",
        "--eviction-hard=memory.available<lots",
        "--tls-cert-file=/only",
        "--container-log-max-files=1",
        "--shutdown-grace-period-critical-pods=10s",
        "--shutdown-grace-period-by-pod-priority=high=10",
        "--allowed-unsafe-sysctls=vm.swappiness",
        "--rotate-keys",
        "--hostname-override=not_a_name",
    ],
)
def test_invalid_flag_exits_with_code_2_and_a_one_line_error(wrong: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as raised:
        read([*NEEDED, wrong])
    assert raised.value.code == 2
    assert "error:" in capsys.readouterr().err


def test_node_capacity_and_mount_flags_override_the_machine(tmp_path: Path) -> None:
    claimed = read([*NEEDED, "--node-capacity=cpu=64,memory=1Ti"]).capacity
    found = machine.inspect(tmp_path, claimed)
    assert (found.cpus, found.memory) == (64, 1 << 40)
    assert machine.inspect(tmp_path).memory == machine.meminfo()["MemTotal"]
    [mount] = read([*NEEDED, "--node-mounts=/data/=/a=b:ro"]).node_mounts
    assert mount == ("/data", "/a=b", True)
    with pytest.raises(SystemExit):
        read([*NEEDED, "--node-mounts=data=/a"])
    for wrong in ("cpu", "cpu=0", "disk=1", "memory=x"):
        with pytest.raises(SystemExit):
            read([*NEEDED, f"--node-capacity={wrong}"])


def test_a_threshold_of_100_percent_is_disabled_and_containerfs_is_accepted() -> None:
    options = read([*NEEDED, "--eviction-hard=nodefs.available<100%,imagefs.available<0%,containerfs.available<5%"])
    assert [each.signal for each in options.thresholds] == ["containerfs.available"]


@pytest.mark.parametrize(
    ("flags", "size", "inodes", "free", "free_inodes", "is_pressed"),
    [
        ([], 2000 << 30, 10**8, 3 << 30, 200_000, False),
        ([], 2000 << 30, 10**8, 1 << 30, 200_000, True),
        ([], 2000 << 30, 10**8, 3 << 30, 90_000, True),
        ([], 10 << 30, 10**6, 400 << 20, 20_000, False),
        ([], 10 << 30, 10**6, 200 << 20, 20_000, True),
        (["--eviction-hard=nodefs.available<3%"], 2000 << 30, 10**8, 50 << 30, 200_000, True),
        (["--eviction-hard="], 2000 << 30, 10**8, 0, 0, False),
    ],
)
def test_only_the_default_thresholds_are_capped(flags, size, inodes, free, free_inodes, is_pressed) -> None:
    signals = ("nodefs.available", "nodefs.inodesFree")
    disk = Observations(*(dict(zip(signals, pair, strict=True)) for pair in ((free, free_inodes), (size, inodes))))
    thresholds = read([*NEEDED, *flags]).for_disk(size, inodes).thresholds
    assert bool(PressureTracker(thresholds, 0).synchronize(disk, 0)) == is_pressed
