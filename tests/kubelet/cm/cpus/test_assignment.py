"""Tests of CPU assignment and its checkpoint."""

from pathlib import Path
from typing import Any

import orjson
import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.cm.cpus import checkpoint, cpuset
from minik8s.kubelet.cm.cpus.assignment import NotEnoughCPUs, assign, take

#: Two sockets of two cores with two threads each, numbered as Linux does.
WHERE = {cpu: (cpu % 4 // 2, cpu % 2) for cpu in range(8)}
ALL = frozenset(WHERE)


def container(name: str, cpu: str, **fields: Any) -> Object:
    amounts = {"cpu": cpu, "memory": "1Gi"}
    return {"name": name, "resources": {"limits": amounts, "requests": amounts}, **fields}


def pod(*containers: Object, **spec: Any) -> Object:
    return {"metadata": {"uid": "u"}, "spec": {"containers": list(containers), **spec}}


@pytest.mark.parametrize(("text", "cpus"), [("", set()), ("3", {3}), ("0-2,7", {0, 1, 2, 7}), ("1,2", {1, 2})])
def test_cpuset_round_trips_in_kernel_list_format(text: str, cpus: set[int]) -> None:
    assert cpuset.parse(text) == cpus
    assert cpuset.parse(cpuset.write(cpus)) == cpus


@pytest.mark.parametrize("text", ["a", "1-", "-1", "3-1", "1--2", "0-99999999999"])
def test_malformed_cpu_list_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="CPUs"):
        cpuset.parse(text)


def test_assignment_prefers_whole_sockets_and_cores() -> None:
    assert take(frozenset(), ALL, 4, WHERE) == {0, 1, 4, 5}
    assert take(frozenset(), ALL - {0}, 2, WHERE) == {1, 5}
    assert take(frozenset(), ALL - {0}, 1, WHERE) == {4}, "its core is in use already"
    with pytest.raises(NotEnoughCPUs, match="requested=9, available=8"):
        take(frozenset(), ALL, 9, WHERE)


def test_only_guaranteed_pods_with_integer_cpus_get_exclusive_cpus() -> None:
    assert assign(pod(container("a", "2"), container("b", "500m")), ALL, WHERE) == {"a": {0, 4}}
    burstable = {"name": "a", "resources": {"requests": {"cpu": "2"}}}
    assert assign(pod(burstable), ALL, WHERE) == {}


def test_init_container_cpus_are_reused_by_later_containers() -> None:
    first, sidecar = container("first", "2"), container("beside", "1", restartPolicy="Always")
    found = assign(pod(container("a", "2"), initContainers=[first, sidecar]), ALL, WHERE)
    assert found["beside"] < found["first"]
    assert not found["a"] & found["beside"]
    assert len(found["a"] | found["first"]) == 3


def test_checkpoint_checksum_matches_upstream() -> None:
    assert checkpoint.checksum("none", "4-6", {}) == 354655845
    entries = {"pod": {"container1": "4-6", "container2": "1-3"}}
    assert checkpoint.checksum("none", "1-3", entries) == 3610638499


def test_checkpoint_from_a_different_cpu_topology_is_rejected(tmp_path: Path) -> None:
    assigned = {"u": {"a": frozenset({2, 3})}}
    checkpoint.save(tmp_path, ALL - {2, 3}, assigned)
    assert checkpoint.load(tmp_path, ALL, frozenset({0})) == assigned
    with pytest.raises(ValueError, match='not all reserved cpus: "2" are present'):
        checkpoint.load(tmp_path, ALL, frozenset({2}))
    with pytest.raises(ValueError, match='available CPUs "0-8" doesn\'t match'):
        checkpoint.load(tmp_path, ALL | {8}, frozenset({0}))
    file = tmp_path / "cpu_manager_state"
    file.write_bytes(orjson.dumps({**orjson.loads(file.read_bytes()), "defaultCpuSet": "0-7"}))
    with pytest.raises(ValueError, match="checkpoint is corrupted, please drain this node and delete"):
        checkpoint.load(tmp_path, ALL, frozenset({0}))
