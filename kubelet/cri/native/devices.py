"""Restricts the devices that a container may open: with the devices controller on cgroup v1, with eBPF on v2.

Otherwise a container with CAP_MKNOD could open the host's disk. Creating device nodes stays allowed, as in runc.
"""

import ctypes
import errno
import os
import stat
import struct
from collections.abc import Iterable, Sequence
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.seccomp import system_calls
from minik8s.kubelet.criapi import Device

_ANY = -1
# (kind, major, minor, read-write-mknod): what runc and containerd allow every container
ALLOWED = [
    ("c", _ANY, _ANY, "m"),
    ("b", _ANY, _ANY, "m"),
    ("c", 1, 3, "rwm"),  # null
    ("c", 1, 5, "rwm"),  # zero
    ("c", 1, 7, "rwm"),  # full
    ("c", 1, 8, "rwm"),  # random
    ("c", 1, 9, "rwm"),  # urandom
    ("c", 5, 0, "rwm"),  # tty
    ("c", 5, 1, "rwm"),  # console
    ("c", 5, 2, "rwm"),  # ptmx
    ("c", 136, _ANY, "rwm"),  # pts
]

#: An entry of ALLOWED.
type Rule = tuple[str, int, int, str]


def rules(devices: Iterable[Device]) -> list[Rule]:
    """Return the extra allow rules for a container's devices. A directory, such as /dev/snd, stands for all in it."""
    allowed: list[Rule] = []
    for device in devices:
        path = Path(device.host_path)
        try:
            nodes = [path.stat(), *(child.lstat() for child in path.rglob("*"))]
        except OSError as error:
            raise RuntimeServiceError(f"device {error.filename}: {error.strerror}") from None
        for node in nodes:
            if kind := {stat.S_IFCHR: "c", stat.S_IFBLK: "b"}.get(stat.S_IFMT(node.st_mode)):
                allowed.append((kind, os.major(node.st_rdev), os.minor(node.st_rdev), device.permissions))
    return allowed


# linux/bpf.h
_PROG_LOAD = 5
_PROG_ATTACH = 8
_TYPE_CGROUP_DEVICE = 15
_ATTACH_CGROUP_DEVICE = 6
_ALLOW_MULTI = 2
_KINDS = {"b": 1, "c": 2}
_ACCESS = {"m": 1, "r": 2, "w": 4}
_LOAD = 0x61
_COPY = 0xBF
_SET = 0xB7
_SHIFT_RIGHT = 0x77
_AND = 0x57
_JUMP_NOT_EQUAL = 0x55
_EXIT = 0x95
_INSTRUCTION_SIZE = 8
_ATTRIBUTES_SIZE = 128  # union bpf_attr

# The filter's registers
_R_RESULT = 0
_R_CONTEXT = 1
_R_KIND = 2
_R_ACCESS = 3
_R_MAJOR = 4
_R_MINOR = 5
_R_SCRATCH = 6


def lines(extra_rules: Sequence[Rule] = ()) -> list[str]:
    """Return the lines to write to cgroup v1's ``devices.allow``."""

    def number(value: int) -> str:
        return "*" if value == _ANY else str(value)

    return [
        f"{kind} {number(major)}:{number(minor)} {access}" for kind, major, minor, access in [*ALLOWED, *extra_rules]
    ]


def program(extra_rules: Sequence[Rule] = ()) -> bytes:
    """Assemble the eBPF device filter, which returns 1 to allow and 0 to deny.

    Its input is ``struct bpf_cgroup_dev_ctx``: access << 16 | kind, major and minor, 32 bits each.
    """
    code = [
        _instruction(_LOAD, _R_KIND, _R_CONTEXT, offset=0),
        _instruction(_LOAD, _R_MAJOR, _R_CONTEXT, offset=4),
        _instruction(_LOAD, _R_MINOR, _R_CONTEXT, offset=8),
        _instruction(_COPY, _R_ACCESS, _R_KIND),
        _instruction(_SHIFT_RIGHT, _R_ACCESS, constant=16),
        _instruction(_AND, _R_KIND, constant=0xFFFF),
    ]
    for rule in [*ALLOWED, *extra_rules]:
        code += _allow_if_matches(rule)
    return b"".join([*code, *_return(0)])


def _allow_if_matches(rule: Rule) -> list[bytes]:
    """Return instructions that allow the access if it matches ``rule``, and otherwise fall through."""
    kind, major, minor, access = rule
    forbidden_access = sum(_ACCESS.values()) & ~sum(_ACCESS[letter] for letter in access)
    comparisons = [(_R_KIND, _KINDS[kind]), (_R_SCRATCH, 0), (_R_MAJOR, major), (_R_MINOR, minor)]

    code = _return(1)
    for register, value in reversed(comparisons):  # built backwards, so that each jump knows how far the end is
        if value != _ANY:
            code.insert(0, _instruction(_JUMP_NOT_EQUAL, register, offset=len(code), constant=value))
    return [
        _instruction(_COPY, _R_SCRATCH, _R_ACCESS),
        _instruction(_AND, _R_SCRATCH, constant=forbidden_access),
        *code,
    ]


def _return(verdict: int) -> list[bytes]:
    return [_instruction(_SET, _R_RESULT, constant=verdict), _instruction(_EXIT)]


def _instruction(opcode: int, target: int = 0, source: int = 0, offset: int = 0, constant: int = 0) -> bytes:
    return struct.pack("=BBhi", opcode, target | source << 4, offset, constant)


def load(extra_rules: Sequence[Rule] = ()) -> int:
    """Load the eBPF device filter and return its file descriptor. Raises ``OSError`` without the privilege."""
    text = program(extra_rules)
    code = ctypes.create_string_buffer(text)
    license = ctypes.create_string_buffer(b"Apache-2.0")
    count = len(text) // _INSTRUCTION_SIZE
    attributes = struct.pack("=IIQQ", _TYPE_CGROUP_DEVICE, count, ctypes.addressof(code), ctypes.addressof(license))
    return _bpf(_PROG_LOAD, attributes)


def attach(loaded: int, cgroup: str) -> None:
    """Attach a loaded device filter to a cgroup v2 directory, for the cgroup's lifetime."""
    directory = os.open(cgroup, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        _bpf(_PROG_ATTACH, struct.pack("=IIII", directory, loaded, _ATTACH_CGROUP_DEVICE, _ALLOW_MULTI))
    finally:
        os.close(directory)


def _bpf(command: int, attributes: bytes) -> int:
    column = {"x86_64": 0, "aarch64": 2}.get(os.uname().machine)
    if column is None:
        raise OSError(errno.ENOSYS, f"no bpf system call known for {os.uname().machine}")
    block = ctypes.create_string_buffer(attributes, _ATTRIBUTES_SIZE)
    syscall = ctypes.CDLL(None, use_errno=True).syscall
    sys_bpf = ctypes.c_long(system_calls()["bpf"][column])
    result: int = syscall(sys_bpf, ctypes.c_long(command), block, ctypes.c_ulong(_ATTRIBUTES_SIZE))
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"bpf({command}): {os.strerror(number)}")
    return result
