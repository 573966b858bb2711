"""Parses and formats CPU sets in the kernel's list format, such as ``0-3,7``."""

from collections.abc import Collection

type CpuSet = frozenset[int]
_MAX_CPUS = 8192  # the kernel's largest NR_CPUS


def parse(text: str) -> CpuSet:
    """Parse a CPU list such as ``0-3,7``. Raises ValueError if it is malformed."""
    cpus: set[int] = set()
    for part in filter(None, text.strip().split(",")):
        first, dash, last = part.partition("-")
        if not first.isdecimal() or (dash and not last.isdecimal()):
            raise ValueError(f"{text!r}: want CPUs such as 0-3,7")
        start = int(first)
        end = int(last or first)
        if not start <= end < _MAX_CPUS:
            raise ValueError(f"{text!r}: {part} is not a valid range of CPUs")
        cpus.update(range(start, end + 1))
    return frozenset(cpus)


def write(cpus: Collection[int]) -> str:
    """Format CPUs as a list such as ``0-3,7``."""
    runs: list[list[int]] = []  # the first and last CPU of each consecutive run
    for cpu in sorted(cpus):
        if runs and cpu == runs[-1][1] + 1:
            runs[-1][1] = cpu
        else:
            runs.append([cpu, cpu])
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in runs)
