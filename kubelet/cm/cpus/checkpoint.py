"""Reads and writes the ``cpu_manager_state`` checkpoint, in upstream's format and with upstream's checksum."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import orjson

from minik8s.kubelet.cm.cpus import cpuset
from minik8s.kubelet.cm.cpus.cpuset import CpuSet
from minik8s.util.host import statefile

NAME = "cpu_manager_state"
POLICY = "static"
_FNV_OFFSET_BASIS = 2166136261
_FNV_PRIME = 16777619

#: Pod UID -> container name -> its exclusive CPUs.
type Assigned = dict[str, dict[str, CpuSet]]


def checksum(policy: str, shared: str, entries: Mapping[str, Mapping[str, str]]) -> int:
    """Return the 32-bit FNV-1a hash of Go's printed form of upstream's checkpoint struct."""
    pods = _go_map({uid: _go_map(containers) for uid, containers in entries.items()})
    text = (
        f"(*state.CPUManagerCheckpoint){{PolicyName:(string){policy} DefaultCPUSet:(string){shared} "
        f"Entries:(map[string]map[string]string){pods} Checksum:(checksum.Checksum)0}}"
    )
    digest = _FNV_OFFSET_BASIS
    for byte in text.encode():
        digest = ((digest ^ byte) * _FNV_PRIME) & 0xFFFFFFFF
    return digest


def _go_map(values: Mapping[str, str]) -> str:
    return "map[" + " ".join(f"{key}:{value}" for key, value in sorted(values.items())) + "]"


def save(folder: Path, shared: CpuSet, assigned: Assigned) -> None:
    entries = {uid: {name: cpuset.write(cpus) for name, cpus in pod.items()} for uid, pod in assigned.items()}
    content: dict[str, Any] = {"policyName": POLICY, "defaultCpuSet": cpuset.write(shared)}
    if entries:
        content["entries"] = entries
    content["checksum"] = checksum(POLICY, content["defaultCpuSet"], entries)
    statefile.write(folder / NAME, orjson.dumps(content))


def load(folder: Path, cpus: CpuSet, reserved: CpuSet) -> Assigned:
    """Load the CPU assignments. Raises ValueError if the checkpoint is corrupt or does not match the machine."""
    file = folder / NAME
    try:
        return _validate(orjson.loads(file.read_bytes()), cpus, reserved)
    except FileNotFoundError:
        return {}
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        advice = f'please drain this node and delete the CPU manager checkpoint file "{file}" before restarting Kubelet'
        raise ValueError(f"could not restore state from checkpoint: {error}, {advice}") from error


def _validate(content: Any, cpus: CpuSet, reserved: CpuSet) -> Assigned:
    """Check a checkpoint's policy, checksum and CPUs as upstream does, and return its assignments."""
    policy = content["policyName"]
    entries = content.get("entries") or {}
    if policy != POLICY:
        raise ValueError(f'configured policy "{POLICY}" differs from state checkpoint policy "{policy}"')
    if content["checksum"] not in (0, checksum(policy, content["defaultCpuSet"], entries)):
        raise ValueError("checkpoint is corrupted")
    shared = cpuset.parse(content["defaultCpuSet"])
    assigned = {uid: {name: cpuset.parse(text) for name, text in pod.items()} for uid, pod in entries.items()}
    taken = taken_by(assigned)
    if not reserved <= shared:
        texts = cpuset.write(reserved), cpuset.write(shared)
        raise ValueError('not all reserved cpus: "{}" are present in defaultCpuSet: "{}"'.format(*texts))
    if shared & taken or shared | taken != cpus:
        texts = cpuset.write(cpus), cpuset.write(shared | taken)
        raise ValueError('current set of available CPUs "{}" doesn\'t match with CPUs in state "{}"'.format(*texts))
    return assigned


def taken_by(assigned: Assigned) -> CpuSet:
    return frozenset(cpu for pod in assigned.values() for cpus in pod.values() for cpu in cpus)
