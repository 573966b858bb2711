"""What a rule yields: the values that it found, and how much they count."""

import enum
from collections.abc import Iterator
from typing import Any, Final, Literal, NamedTuple


class Weight(enum.Enum):
    """When evidence is a finding. Otherwise it is a note."""

    FIRM = 0
    #: If a symptom is known to depend on it, or if the user asks about an object that it names.
    SUSPECT = 1
    #: Never, nor does it explain anything. A survey notes it only beside a failure.
    HINT = 2


FIRM, SUSPECT, HINT = Weight


def firm_if(is_felt: object, otherwise: Weight = SUSPECT) -> Weight:
    """Return the weight of evidence that is a fault only if something is known to suffer from it."""
    return FIRM if is_felt else otherwise


#: How a cause is known. It is the ``evidence`` of a Finding.
type Basis = Literal["recorded", "inferred", "possible"]
RECORDED: Final = "recorded"
INFERRED: Final = "inferred"
POSSIBLE: Final = "possible"


def inferred_if(is_named: object) -> Basis:
    """Return the basis of evidence that is only a guess, unless the log names the very thing."""
    return INFERRED if is_named else POSSIBLE


class Evidence(NamedTuple):
    """What a rule yields. Make it with :func:`seen`."""

    weight: Weight
    values: dict[str, Any]


type Seen = Iterator[Evidence]


def seen(weight: Weight = FIRM, /, **values: Any) -> Evidence:
    """Return evidence, with the ``values`` for the rule's templates.

    ``obj`` is the object at fault, by default the vertex's own. ``field``, ``hop``, ``edge``, ``log`` and ``nodes`` are
    as in a Finding. ``since`` and ``until``, in RFC 3339, tell the ranking when it began and ended. ``basis``
    replaces the rule's. A suspect that has neither a ``basis`` nor a ``hop`` is only a guess at why a program fails.
    """
    return Evidence(weight, values)
