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

type Instruction = tuple[int, int, int, int]  # code, jump if true, jump if false, constant: struct sock_filter
type Condition = tuple[int, str, int, int]  # argument, operator, value, second value
type Rule = tuple[tuple[Condition, ...], int]  # the action when all conditions hold
type Leaf = int | tuple[Rule, ...]

# machine -> (column in systemcalls.json, AUDIT_ARCH, libseccomp's name): the native architecture, then the 32-bit one
_ARCHITECTURES = {
    "x86_64": ((0, 0xC000003E, "SCMP_ARCH_X86_64"), (1, 0x40000003, "SCMP_ARCH_X86")),
    "aarch64": ((2, 0xC00000B7, "SCMP_ARCH_AARCH64"), (3, 0x40000028, "SCMP_ARCH_ARM")),
}
_GO_NAMES = {"x86_64": {"amd64", "x86", "x32"}, "aarch64": {"arm64", "arm"}}
_ARM_PRIVATE = 0xF0000  # ARM's private system calls start here, far above the others
_X32 = 0x40000000  # x32 programs make x86_64's calls with this bit set, and other numbers for some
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
_ACTION_MASK = 0xFFFF0000
# Classic BPF opcodes
_LOAD = 0x20
_AND = 0x54
_JUMP = 0x05
_EQUAL = 0x15
_GREATER = 0x25
_NOT_LESS = 0x35
_RETURN = 0x06
# Offsets in struct seccomp_data
_NUMBER = 0
_ARCHITECTURE = 4
_ARGUMENTS = 16
_FAIL = -1  # placeholder for a jump past the end of the rule, whose length is not known yet
_MAX_INSTRUCTIONS = 4096


class ProfileError(ValueError):
    """A seccomp profile is invalid or unsupported."""


@cache
def system_calls() -> dict[str, list[int]]:
    """Return each system call's numbers by name: one per architecture, -1 where it does not exist."""
    numbers: dict[str, list[int]] = orjson.loads(Path(__file__).with_name("systemcalls.json").read_bytes())
    return numbers


def compile_profile(profile: dict[str, Any], machine: str, capabilities: int) -> bytes:
    """Compile a seccomp profile to an array of ``struct sock_filter``. Raises :class:`ProfileError`."""
    if machine not in _ARCHITECTURES:
        raise ProfileError(f"no seccomp profiles for {machine}")
    try:
        code = _program(profile, machine, capabilities)
    except (KeyError, TypeError, AttributeError, IndexError, struct.error) as error:
        raise ProfileError(f"not a seccomp profile: {type(error).__name__}: {error}") from error
    if len(code) > _MAX_INSTRUCTIONS:
        raise ProfileError(f"the profile needs {len(code)} instructions, the kernel takes {_MAX_INSTRUCTIONS}")
    return b"".join(struct.pack("=HBBI", *instruction) for instruction in code)


def _program(profile: dict[str, Any], machine: str, capabilities: int) -> list[Instruction]:
    """Emit one search tree for each architecture. A call from any other architecture kills the thread."""
    architectures = set(profile.get("architectures") or [])
    for entry in profile.get("archMap") or []:
        architectures |= {entry["architecture"], *(entry.get("subArchitectures") or [])}
    entries = [entry for entry in profile.get("syscalls") or [] if _applies(entry, machine, capabilities)]
    default = _action(profile["defaultAction"], profile.get("defaultErrnoRet"))
    native, *others = _ARCHITECTURES[machine]
    code: list[Instruction] = [(_LOAD, 0, 0, _ARCHITECTURE)]
    compatible = [(column, audit, name) for column, audit, name in others if name in architectures]
    for column, audit, _name in (native, *compatible):
        body = [(_LOAD, 0, 0, _NUMBER), *_tree(_segments(entries, default, column))]
        code += [(_EQUAL, 1, 0, audit), (_JUMP, 0, 0, len(body)), *body]
    return [*code, (_RETURN, 0, 0, _ACTIONS["SCMP_ACT_KILL"])]


def _applies(entry: dict[str, Any], machine: str, capabilities: int) -> bool:
    """Return whether a profile entry's ``includes`` and ``excludes`` select this machine and these capabilities."""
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
    """Partition the system call numbers into ranges that the profile's ``entries`` treat alike.

    Return ``(first number, action or conditional rules)`` for each range, in ascending order.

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
    for number, call_rules in rules.items():
        unconditional = [action for conditions, action in call_rules if not conditions]
        leaves[number] = unconditional[0] if unconditional else (*call_rules, ((), default))
    last = max(numbers[column] for numbers in system_calls().values() if numbers[column] < _ARM_PRIVATE)
    # Calls newer than our table get ENOSYS, as in runc: programs then fall back, whereas EPERM would stop them.
    newer = _ERRNO | _ENOSYS if default & _ACTION_MASK == _ERRNO else default
    segments: list[tuple[int, Leaf]] = [(0, default)]
    for start in sorted({*leaves, *(number + 1 for number in leaves), last + 1}):
        leaf = leaves.get(start, newer if start > last else default)
        if leaf != segments[-1][1]:
            segments = [*segments, (start, leaf)] if start > segments[-1][0] else [(start, leaf)]
    if column == 0 and default in (
        _ACTIONS["SCMP_ACT_ALLOW"],
        _ACTIONS["SCMP_ACT_LOG"],
    ):  # or x32 would evade the rules
        segments.append((_X32, _ERRNO | _ENOSYS))
    return segments


def _tree(segments: list[tuple[int, Leaf]]) -> list[Instruction]:
    """Emit a BPF binary search over ``segments`` for the system call number in the accumulator."""
    if len(segments) == 1:
        leaf = segments[0][1]
        if isinstance(leaf, int):
            return [(_RETURN, 0, 0, leaf)]
        return [instruction for rule in leaf for instruction in _rule(rule)]
    middle = len(segments) // 2
    below = _tree(segments[:middle])
    above = _tree(segments[middle:])
    return [(_NOT_LESS, 1, 0, segments[middle][0]), (_JUMP, 0, 0, len(above)), *above, *below]


def _rule(rule: Rule) -> list[Instruction]:
    """Emit BPF that returns the rule's action if all its conditions hold, and otherwise falls through."""
    conditions, action = rule
    code = [instruction for condition in conditions for instruction in _condition(*condition)]
    code.append((_RETURN, 0, 0, action))
    for position, (opcode, if_true, if_false, constant) in enumerate(code):
        to_end = len(code) - position - 1
        code[position] = (
            opcode,
            to_end if if_true == _FAIL else if_true,
            to_end if if_false == _FAIL else if_false,
            constant,
        )
    return code


def _condition(index: int, operator: str, value: int, second: int) -> list[Instruction]:
    """Emit BPF that falls through if an argument condition holds.

    The 64-bit argument is compared in halves, upper first.
    """
    load_low: Instruction = (_LOAD, 0, 0, _ARGUMENTS + 8 * index)
    load_high: Instruction = (_LOAD, 0, 0, _ARGUMENTS + 8 * index + 4)
    high_bits = value >> 32
    low_bits = value & 0xFFFFFFFF
    match operator.removeprefix("SCMP_CMP_"):
        case "EQ":
            return [load_high, (_EQUAL, 0, _FAIL, high_bits), load_low, (_EQUAL, 0, _FAIL, low_bits)]
        case "NE":
            return [load_high, (_EQUAL, 0, 2, high_bits), load_low, (_EQUAL, _FAIL, 0, low_bits)]
        case "GE" | "GT" as name:
            compare = _NOT_LESS if name == "GE" else _GREATER
            return [
                load_high,
                (_GREATER, 3, 0, high_bits),
                (_EQUAL, 0, _FAIL, high_bits),
                load_low,
                (compare, 0, _FAIL, low_bits),
            ]
        case "LT" | "LE" as name:
            compare = _NOT_LESS if name == "LT" else _GREATER
            return [
                load_high,
                (_GREATER, _FAIL, 0, high_bits),
                (_EQUAL, 0, 2, high_bits),
                load_low,
                (compare, _FAIL, 0, low_bits),
            ]
        case "MASKED_EQ":
            upper = [load_high, (_AND, 0, 0, high_bits), (_EQUAL, 0, _FAIL, second >> 32)]
            return [*upper, load_low, (_AND, 0, 0, low_bits), (_EQUAL, 0, _FAIL, second & 0xFFFFFFFF)]
    raise ProfileError(f"seccomp operator {operator} is not supported")
