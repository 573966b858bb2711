"""What a rule yields: the values that it found, and how much they count."""

import enum
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.model import NodeVerdict, Ref


class Weight(enum.Enum):
    """When evidence is a finding. Otherwise it is a note."""

    FIRM = 0
    #: If it explains a symptom, or if the user asks about an object that it names.
    SUSPECT = 1
    #: If it explains a symptom, and nothing else does.
    HINT = 2


FIRM, SUSPECT, HINT = Weight


def firm_if(is_felt: object, otherwise: Weight = SUSPECT) -> Weight:
    """Return the weight of evidence that is a fault only if something is known to suffer from it."""
    return FIRM if is_felt else otherwise


class Evidence(NamedTuple):
    """What a rule yields. Make it with :func:`seen`."""

    about: Object | Ref | None
    weight: Weight
    field: str
    hop: str
    edge: tuple[Ref | None, Ref | None]
    log: Sequence[str]
    nodes: tuple[NodeVerdict, ...]
    #: For the templates. ``since`` and ``until``, in RFC 3339, also tell the ranking when it began and ended.
    values: dict[str, Any]


Seen = Iterator[Evidence]


def seen(
    about: Object | Ref | None = None,
    weight: Weight = FIRM,
    *,
    field: str = "",
    hop: str = "",
    edge: tuple[Ref | None, Ref | None] = (None, None),
    log: Sequence[str] = (),
    nodes: tuple[NodeVerdict, ...] = (),
    **values: Any,
) -> Evidence:
    """Return evidence ``about`` an object, by default the vertex's own. The named arguments are as in a Finding."""
    return Evidence(about, weight, field, hop, edge, log, nodes, values)
