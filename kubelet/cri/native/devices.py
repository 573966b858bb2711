"""Restricts the devices that a container may open: with the devices controller on cgroup v1, with eBPF on v2.

Otherwise a container with CAP_MKNOD could open the host's disk. Creating device nodes stays allowed, as in runc.
"""

import ctypes
import os
import stat
import struct
from collections.abc import Iterable, Sequence

from minik8s.kubelet.cri.api import Device, RuntimeServiceError
from minik8s.kubelet.cri.native.seccomp import system_calls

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
Rule = tuple[str, int, int, str]


def rules(found: Iterable[Device]) -> list[Rule]:
    """Return the extra allow rules for a container's configured devices."""
    try:
        numbers = [(os.stat(device.host_path), device.permissions) for device in found]
    except OSError as error:
        raise RuntimeServiceError(f"device {error.filename}: {error.strerror}") from None
    return [
        ("c" if stat.S_ISCHR(about.st_mode) else "b", os.major(about.st_rdev), os.minor(about.st_rdev), permissions)
        for about, permissions in numbers
    ]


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


def lines(more: Sequence[Rule] = ()) -> list[str]:
    """Return the lines to write to cgroup v1's ``devices.allow``."""

    def number(value: int) -> str:
        return "*" if value == _ANY else str(value)

    return [f"{kind} {number(major)}:{number(minor)} {access}" for kind, major, minor, access in [*ALLOWED, *more]]


def program(more: Sequence[Rule] = ()) -> bytes:
    """Assemble the eBPF device filter, which returns 1 to allow and 0 to deny.

    Its input is ``struct bpf_cgroup_dev_ctx``: access << 16 | kind, major and minor, 32 bits each.
    """

    def step(code: int, target: int = 0, source: int = 0, offset: int = 0, constant: int = 0) -> bytes:
        return struct.pack("=BBhi", code, target | source << 4, offset, constant)

    kind = 2
    access = 3
    major = 4
    minor = 5
    scratch = 6
    result = 0
    code = [step(_LOAD, kind, 1, 0), step(_LOAD, major, 1, 4), step(_LOAD, minor, 1, 8)]
    code += [step(_COPY, access, kind), step(_SHIFT_RIGHT, access, constant=16), step(_AND, kind, constant=0xFFFF)]
    for wanted, first, second, allowed in [*ALLOWED, *more]:
        others = 7 & ~sum(_ACCESS[letter] for letter in allowed)
        checks = [(kind, _KINDS[wanted]), (scratch, 0), (major, first), (minor, second)]
        checks = [(register, value) for register, value in checks if value != _ANY]
        block = [step(_COPY, scratch, access), step(_AND, scratch, constant=others)]
        for place, (register, value) in enumerate(checks):
            behind = len(checks) - place - 1 + 2
            block.append(step(_JUMP_NOT_EQUAL, register, offset=behind, constant=value))
        code += [*block, step(_SET, result, constant=1), step(_EXIT)]
    return b"".join([*code, step(_SET, result, constant=0), step(_EXIT)])


def load(more: Sequence[Rule] = ()) -> int:
    """Load the eBPF device filter and return its file descriptor. Raises ``OSError`` without the privilege."""
    text = program(more)
    code = ctypes.create_string_buffer(text)
    license = ctypes.create_string_buffer(b"Apache-2.0")
    count = len(text) // 8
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
        raise OSError(38, f"no bpf system call known for {os.uname().machine}")
    block = ctypes.create_string_buffer(attributes.ljust(128, b"\0"), 128)
    call = ctypes.CDLL(None, use_errno=True).syscall
    result: int = call(ctypes.c_long(system_calls()["bpf"][column]), ctypes.c_long(command), block, ctypes.c_ulong(128))
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"bpf({command}): {os.strerror(number)}")
    return result
