"""Huge pages: memory that an administrator has set apart, for programs that ask for it by name.

A node tells of what was there when its kubelet started (``hugepages-2Mi`` and the like), as upstream's does. A container gets what it has a
limit for, by ``mmap`` or in a volume of medium ``HugePages``, and nothing where it has none.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.kubelet.container import spec

RESOURCE, MEDIUM = "hugepages-", "HugePages"
_SYSTEM = Path("/sys/kernel/mm/hugepages")


def reserved(folder: Path = _SYSTEM) -> dict[str, int]:
    """Resource -> bytes, for each size that the kernel knows."""
    found = {}
    for each in sorted(folder.glob("hugepages-*kB")):
        size = int(each.name.removeprefix("hugepages-").removesuffix("kB")) * 1024
        found[f"{RESOURCE}{binary(size)}"] = size * int((each / "nr_hugepages").read_text())
    return found


def binary(amount: int) -> str:
    return str(quantity.Quantity(amount, format=quantity.BINARY_SI))


def limits(asked: Mapping[str, str], allocatable: Mapping[str, str]) -> dict[str, int]:
    """Bytes by page size, as cgroups and CRI write it (``2MB``); 0 where nobody asked for it. Nothing on a node without huge pages."""
    there = {name for name, amount in allocatable.items() if name.startswith(RESOURCE) and quantity.value(amount)}
    return {_unit(name): quantity.value(asked.get(name, "0")) for name in sorted(there)}


def _unit(resource: str) -> str:
    return resource.removeprefix(RESOURCE).replace("i", "B")


def is_medium(medium: str) -> bool:
    return medium == MEDIUM or medium.startswith(f"{MEDIUM}-")


def page_size(medium: str, pod: Object) -> int:
    """Bytes, for a volume of that medium; ValueError with upstream's words when the pod asks for no such pages."""
    sizes = set(_sizes(pod))
    if medium != MEDIUM:
        sizes &= {quantity.value(medium.removeprefix(f"{MEDIUM}-"))}
    if len(sizes) > 1:
        raise ValueError(f"medium: {medium} can't be used if container requests multiple huge page sizes")
    if not sizes:
        raise ValueError(
            f"medium {medium}: hugePages storage requested, but there is no resource request for huge pages"
        )
    return sizes.pop()


def _sizes(pod: Object) -> Iterator[int]:
    for one in (pod["spec"], *spec.containers(pod), *spec.init_containers(pod)):
        for name in (one.get("resources") or {}).get("requests") or ():
            if name.startswith(RESOURCE):
                yield quantity.value(name.removeprefix(RESOURCE))
