"""Compiles JSON seccomp profiles, as Docker, containerd and CRI-O read them, to the classic BPF programs that the
kernel takes.

:func:`compile_profile` is a pure function of the profile, the CPU architecture and the container's capabilities. It
accepts both the format of the OCI runtime specification and Docker's (``includes``, ``excludes``, ``archMap``);
docs.docker.com/engine/security/seccomp describes them. :mod:`.seccompdefault` defines ``RuntimeDefault``.
"""

import struct
from functools import cache
from pathlib import Path
from typing import Any

import orjson

from minik8s.kubelet.cri.shim.identity import CAPABILITIES

Instruction = tuple[int, int, int, int]  # code, jump if true, jump if false, constant: struct sock_filter
Condition = tuple[int, str, int, int]  # argument, operator, value, second value
Rule = tuple[tuple[Condition, ...], int]  # the action when all conditions hold
Leaf = int | tuple[Rule, ...]

# machine -> (our table's column, AUDIT_ARCH, libseccomp's name), the machine's own architecture first, then its 32-bit one
_ARCHITECTURES = {
    "x86_64": ((0, 0xC000003E, "SCMP_ARCH_X86_64"), (1, 0x40000003, "SCMP_ARCH_X86")),
    "aarch64": ((2, 0xC00000B7, "SCMP_ARCH_AARCH64"), (3, 0x40000028, "SCMP_ARCH_ARM")),
}
_GO_NAMES = {"x86_64": {"amd64", "x86", "x32"}, "aarch64": {"arm64", "arm"}}
_ARM_PRIVATE = 0xF0000  # its few calls from there on come after a gap
_ACTIONS = {
    "SCMP_ACT_KILL": 0x00000000,
    "SCMP_ACT_KILL_THREAD": 0x00000000,
    "SCMP_ACT_KILL_PROCESS": 0x80000000,
    "SCMP_ACT_TRAP": 0x00030000,
    "SCMP_ACT_ERRNO": 0x00050000,
    "SCMP_ACT_LOG": 0x7FFC0000,
    "SCMP_ACT_ALLOW": 0x7FFF0000,
}
_ERRNO = 0x00050000
_EPERM = 1
_ENOSYS = 38
_LOAD = 0x20
_AND = 0x54
_JUMP = 0x05
_EQUAL = 0x15
_GREATER = 0x25
_NOT_LESS = 0x35
_RETURN = 0x06
_NUMBER = 0
_ARCHITECTURE = 4
_ARGUMENTS = 16
_FAIL = -1  # a jump to behind the rule, until its length is known
_MAX_INSTRUCTIONS = 4096


class ProfileError(ValueError):
    """A seccomp profile is invalid or unsupported."""


@cache
def system_calls() -> dict[str, list[int]]:
    """Return each system call's numbers by name: one per architecture, -1 where it does not exist."""
    found: dict[str, list[int]] = orjson.loads(Path(__file__).with_name("systemcalls.json").read_bytes())
    return found


def compile_profile(profile: dict[str, Any], machine: str, capabilities: int) -> bytes:
    """Compile a seccomp profile to an array of ``struct sock_filter``. Raises :class:`ProfileError`."""
    if machine not in _ARCHITECTURES:
        raise ProfileError(f"no seccomp profiles for {machine}")
    try:
        code = _program(profile, machine, capabilities)
    except (KeyError, TypeError, AttributeError, IndexError, struct.error) as e:
        raise ProfileError(f"not a seccomp profile: {type(e).__name__}: {e}") from e
    if len(code) > _MAX_INSTRUCTIONS:
        raise ProfileError(f"the profile needs {len(code)} instructions, the kernel takes {_MAX_INSTRUCTIONS}")
    return b"".join(struct.pack("=HBBI", *instruction) for instruction in code)


def _program(profile: dict[str, Any], machine: str, capabilities: int) -> list[Instruction]:
    wanted = set(profile.get("architectures") or [])
    for entry in profile.get("archMap") or []:
        wanted |= {entry["architecture"], *(entry.get("subArchitectures") or [])}
    entries = [entry for entry in profile.get("syscalls") or [] if _applies(entry, machine, capabilities)]
    default = _action(profile["defaultAction"], profile.get("defaultErrnoRet"))
    native, *others = _ARCHITECTURES[machine]
    code: list[Instruction] = [(_LOAD, 0, 0, _ARCHITECTURE)]
    for column, audit, _name in (native, *(other for other in others if other[2] in wanted)):
        body = [(_LOAD, 0, 0, _NUMBER), *_tree(_segments(entries, default, column))]
        code += [(_EQUAL, 1, 0, audit), (_JUMP, 0, 0, len(body)), *body]
    return [*code, (_RETURN, 0, 0, _ACTIONS["SCMP_ACT_KILL"])]


def _applies(entry: dict[str, Any], machine: str, capabilities: int) -> bool:
    held = {"CAP_" + name for number, name in enumerate(CAPABILITIES) if capabilities >> number & 1}
    includes = entry.get("includes") or {}
    excludes = entry.get("excludes") or {}
    names = _GO_NAMES[machine]
    if includes.get("caps") and not held.issuperset(includes["caps"]):
        return False
    if includes.get("arches") and names.isdisjoint(includes["arches"]):
        return False
    return held.isdisjoint(excludes.get("caps") or ()) and names.isdisjoint(excludes.get("arches") or ())


def _action(name: str, errno: int | None) -> int:
    if name not in _ACTIONS:
        raise ProfileError(f"seccomp action {name} is not supported")
    if name == "SCMP_ACT_ERRNO":
        return _ERRNO | (_EPERM if errno is None else errno & 0xFFFF)
    return _ACTIONS[name]


def _rules(entry: dict[str, Any]) -> list[Rule]:
    action = _action(entry["action"], entry.get("errnoRet"))
    conditions = tuple((a["index"], a["op"], a["value"], a.get("valueTwo") or 0) for a in entry.get("args") or [])
    if len({index for index, *_ in conditions}) < len(conditions):
        return [((condition,), action) for condition in conditions]  # as runc: on one argument, either will do
    return [(conditions, action)]


def _segments(entries: list[dict[str, Any]], default: int, column: int) -> list[tuple[int, Leaf]]:
    """Partition the system call numbers into ranges that the profile's ``entries`` treat alike. Return ``(first number,
    action or conditional rules)`` for each range, in ascending order.

    ``default`` is the action for unlisted calls; ``column`` is the architecture's index into the lists of
    :func:`system_calls`.
    """
    rules: dict[int, list[Rule]] = {}
    for entry in entries:
        for name in entry.get("names") or [entry["name"]]:
            number = system_calls().get(name, [-1] * 4)[column]
            if number >= 0:
                rules.setdefault(number, []).extend(_rules(entry))
    leaves: dict[int, Leaf] = {}
    for number, found in rules.items():
        always = [action for conditions, action in found if not conditions]
        leaves[number] = always[0] if always else (*found, ((), default))
    last = max(numbers[column] for numbers in system_calls().values() if numbers[column] < _ARM_PRIVATE)
    # Newer than all we know: "not implemented" makes programs fall back, where a refusal would stop them (as runc does).
    newer = _ERRNO | _ENOSYS if default & 0xFFFF0000 == _ERRNO else default
    segments: list[tuple[int, Leaf]] = [(0, default)]
    for start in sorted({*leaves, *(number + 1 for number in leaves), last + 1}):
        leaf = leaves.get(start, newer if start > last else default)
        if leaf != segments[-1][1]:
            segments = [*segments, (start, leaf)] if start > segments[-1][0] else [(start, leaf)]
    return segments


def _tree(segments: list[tuple[int, Leaf]]) -> list[Instruction]:
    """Emit a BPF binary search over ``segments`` for the system call number in the accumulator."""
    if len(segments) == 1:
        leaf = segments[0][1]
        return [(_RETURN, 0, 0, leaf)] if isinstance(leaf, int) else [i for rule in leaf for i in _rule(rule)]
    middle = len(segments) // 2
    below = _tree(segments[:middle])
    above = _tree(segments[middle:])
    return [(_NOT_LESS, 1, 0, segments[middle][0]), (_JUMP, 0, 0, len(above)), *above, *below]


def _rule(rule: Rule) -> list[Instruction]:
    conditions, action = rule
    code = [instruction for condition in conditions for instruction in _condition(*condition)]
    code.append((_RETURN, 0, 0, action))
    for place, (kind, true, false, constant) in enumerate(code):
        behind = len(code) - place - 1
        code[place] = (kind, behind if true == _FAIL else true, behind if false == _FAIL else false, constant)
    return code


def _condition(index: int, operator: str, value: int, second: int) -> list[Instruction]:
    """Emit BPF that falls through if an argument condition holds. The 64-bit argument is compared in halves, upper
    first.
    """
    low: Instruction = (_LOAD, 0, 0, _ARGUMENTS + 8 * index)
    high: Instruction = (_LOAD, 0, 0, _ARGUMENTS + 8 * index + 4)
    above = value >> 32
    below = value & 0xFFFFFFFF
    match operator.removeprefix("SCMP_CMP_"):
        case "EQ":
            return [high, (_EQUAL, 0, _FAIL, above), low, (_EQUAL, 0, _FAIL, below)]
        case "NE":
            return [high, (_EQUAL, 0, 2, above), low, (_EQUAL, _FAIL, 0, below)]
        case "GE" | "GT" as name:
            last = _NOT_LESS if name == "GE" else _GREATER
            return [high, (_GREATER, 3, 0, above), (_EQUAL, 0, _FAIL, above), low, (last, 0, _FAIL, below)]
        case "LT" | "LE" as name:
            last = _NOT_LESS if name == "LT" else _GREATER
            return [high, (_GREATER, _FAIL, 0, above), (_EQUAL, 0, 2, above), low, (last, _FAIL, 0, below)]
        case "MASKED_EQ":
            upper = [high, (_AND, 0, 0, above), (_EQUAL, 0, _FAIL, second >> 32)]
            return [*upper, low, (_AND, 0, 0, below), (_EQUAL, 0, _FAIL, second & 0xFFFFFFFF)]
    raise ProfileError(f"seccomp operator {operator} is not supported")
