"""The machines that QEMU emulates, and what differs between them."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tests.guest import chroot

#: What QEMU's ARM timer counts in a second.
_ARM_TIMER_HERTZ = 62_500_000
_SHARED_OPTIONS = ("-smp", "2", "-m", "4096", "-nodefaults", "-display", "none")
_KERNEL_LINE = "root=/dev/vda rw quiet net.ifnames=0 mitigations=off"


@dataclass(frozen=True)
class Architecture:
    #: Debian and OCI use the same names.
    name: str
    #: The kernel, and what only this guest's tests need.
    packages: tuple[str, ...]
    #: What its mock Docker Hub serves.
    images: tuple[str, ...]
    #: Returns the start of QEMU's command, which runs in the given directory. The guest's clock is slower than the
    #: host's, so that other programs' deadlines hold under emulation.
    emulator: Callable[[Path], list[str]]


def _pc(directory: Path, slowdown: int = 5) -> list[str]:
    megahertz = re.search(r"cpu MHz\s*: (\d+)", Path("/proc/cpuinfo").read_text())
    clock = f"tsc_early_khz={int(megahertz[1]) * 1000 * slowdown}" if megahertz else ""
    # QEMU 7.2 can corrupt the flags in cmpxchg16b, which the kernel's allocator would use. The guest then panics.
    kernel_line = f"{_KERNEL_LINE} console=ttyS0 clearcpuid=cx16 tsc=reliable clocksource=tsc {clock}"
    return ["qemu-system-x86_64", "-cpu", "Westmere", *_SHARED_OPTIONS, "-append", kernel_line]


def _arm_board(directory: Path, slowdown: int = 10) -> list[str]:
    """The processor is that of a Raspberry Pi 5. Linux takes the timer's frequency from the device tree, if it can."""
    board = ["qemu-system-aarch64", "-machine", "virt,gic-version=3", "-cpu", "cortex-a76", *_SHARED_OPTIONS]
    chroot.call(*board, "-machine", "dumpdtb=board.dtb", cwd=directory)
    chroot.call(
        "fdtput", "-t", "u", "board.dtb", "/timer", "clock-frequency", _ARM_TIMER_HERTZ * slowdown, cwd=directory
    )
    return [*board, "-dtb", "board.dtb", "-append", f"{_KERNEL_LINE} console=ttyAMA0"]


AMD64 = Architecture(
    name="amd64",
    packages=(
        *("linux-image-cloud-amd64", "apparmor", "ufw"),
        *("docker-buildx", "docker-compose", "containernetworking-plugins"),
        *("ipvsadm", "kubectl"),
    ),
    images=("nginx:latest", "redis:latest", "postgres:latest", "python:3.14-slim"),
    emulator=_pc,
)
#: With pages of 16 KiB, as on a Raspberry Pi 5.
ARM64 = Architecture(name="arm64", packages=("linux-image-arm64-16k",), images=("nginx:latest",), emulator=_arm_board)
ARCHITECTURES = {architecture.name: architecture for architecture in (AMD64, ARM64)}
