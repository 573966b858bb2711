"""Computes the node's huge page capacity, containers' huge page limits, and the page size of ``HugePages`` volumes.

As upstream, the node reports the pages that were preallocated when the kubelet started (``hugepages-2Mi`` and so
on). A container may use only those that it has a limit for, through ``mmap`` or a volume.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path

from minik8s.apimachinery import quantity, v1
from minik8s.kubelet.container import spec

RESOURCE = "hugepages-"
MEDIUM = "HugePages"
_SYSTEM = Path("/sys/kernel/mm/hugepages")


def reserved(folder: Path = _SYSTEM) -> dict[str, int]:
    """Return the preallocated bytes by resource name, for each page size that the kernel supports."""
    amounts = {}
    for pool in sorted(folder.glob("hugepages-*kB")):
        size = int(pool.name.removeprefix("hugepages-").removesuffix("kB")) * 1024
        amounts[f"{RESOURCE}{binary(size)}"] = size * int((pool / "nr_hugepages").read_text())
    return amounts


def binary(amount: int) -> str:
    """Format a number of bytes as a binary quantity, such as ``2Mi``."""
    return str(quantity.Quantity(amount, format=quantity.BINARY_SI))


def limits(container_limits: Mapping[str, str], allocatable: Mapping[str, str]) -> dict[str, int]:
    """Convert a container's resource limits to CRI huge page limits: page size (such as ``2MB``) -> bytes.

    There is one entry for each page size that the node has in ``allocatable``; it is 0 if the container has no limit
    for that size.
    """
    available = {name for name, amount in allocatable.items() if name.startswith(RESOURCE) and quantity.value(amount)}
    return {_cri_page_size(name): quantity.value(container_limits.get(name, "0")) for name in sorted(available)}


def _cri_page_size(resource: str) -> str:
    return resource.removeprefix(RESOURCE).replace("i", "B")


def is_medium(medium: str) -> bool:
    return medium == MEDIUM or medium.startswith(f"{MEDIUM}-")


def page_size(medium: str, pod: v1.Pod) -> int:
    """Return the page size in bytes for a volume's medium.

    Raises ValueError unless the pod requests exactly one matching size.
    """
    sizes = set(_requested_page_sizes(pod))
    if medium != MEDIUM:
        sizes &= {quantity.value(medium.removeprefix(f"{MEDIUM}-"))}
    if len(sizes) > 1:
        raise ValueError(f"medium: {medium} can't be used if container requests multiple huge page sizes")
    if not sizes:
        raise ValueError(
            f"medium {medium}: hugePages storage requested, but there is no resource request for huge pages"
        )
    return sizes.pop()


def _requested_page_sizes(pod: v1.Pod) -> Iterator[int]:
    for holder in (pod["spec"], *spec.containers(pod), *spec.init_containers(pod)):
        for name in (holder.get("resources") or {}).get("requests") or ():
            if name.startswith(RESOURCE):
                yield quantity.value(name.removeprefix(RESOURCE))
