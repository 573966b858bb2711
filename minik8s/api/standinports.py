"""The ports that stand in, on the machine, for those of a LoadBalancer Service that cannot be opened there.

The load balancer controller records them in an annotation, such as ``80=8880,443=8843``. The status has no field for
them: its ``ports`` must be the Service's own.
"""

import re
from collections.abc import Iterator, Mapping

from minik8s.apimachinery.meta import ReadOnlyObject

ANNOTATION = "minik8s.io/stand-in-ports"
#: Those of the Ingress controller.
_USUAL = {80: 8880, 443: 8843}
_OFFSET = 8000
_PORTS_END = 1 << 16


def of(service: ReadOnlyObject) -> dict[int, int]:
    """Return a Service's stand-ins by its own ports. Its users may have written anything into the annotation."""
    text = (service["metadata"].get("annotations") or {}).get(ANNOTATION) or ""
    pairs = (re.fullmatch(r"([0-9]{1,5})=([0-9]{1,5})", part) for part in text.split(","))
    return {int(pair[1]): int(pair[2]) for pair in pairs if pair and 0 < int(pair[2]) < _PORTS_END}


def annotation(stand_ins: Mapping[int, int]) -> str:
    return ",".join(f"{port}={stand_in}" for port, stand_in in sorted(stand_ins.items()))


def candidates(port: int, lowest: int = 0) -> Iterator[int]:
    """Yield the ports that may stand in for ``port``, the preferred one first."""
    yield from range(max(_USUAL.get(port, port + _OFFSET), lowest), _PORTS_END)
