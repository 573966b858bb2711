"""The annotation of a FailedScheduling event that lists the nodes that the scheduler rejected, by reason.

Upstream's event only counts the nodes. The value is JSON: ``[{"reasons": [...], "count": 2, "names": [...]}, ...]``.
"""

import json
from collections.abc import Mapping, Sequence
from typing import NamedTuple

ANNOTATION = "scheduler.minik8s.io/node-verdicts"

#: Bounds on the size of an event: the distinct verdicts, and the characters of all node names together.
_MAX_VERDICTS = 32
_MAX_NAME_CHARACTERS = 4096
#: How many names are listed for a group that is too large to list in full.
_EXAMPLES = 3


class NodeRejection(NamedTuple):
    """``total`` nodes that were rejected for the same reasons, and their names; only a few if they are very many."""

    reasons: tuple[str, ...]
    total: int
    names: tuple[str, ...]


def encode(nodes: Mapping[tuple[str, ...], Sequence[str]]) -> str:
    """Return the annotation's value for node names grouped by their reasons, the largest group first.

    If not all names fit, small groups keep theirs: the few nodes that differ are the interesting ones.
    """
    groups = sorted(nodes.items(), key=lambda group: (-len(group[1]), group[0]))
    if len(groups) > _MAX_VERDICTS:
        others = [name for _, names in groups[_MAX_VERDICTS - 1 :] for name in names]
        groups[_MAX_VERDICTS - 1 :] = [(("other reasons",), others)]
    rows = []
    budget = _MAX_NAME_CHARACTERS
    for groups_left, (reasons, names) in reversed(list(enumerate(groups, 1))):
        fits_its_share = sum(map(len, names)) <= budget // groups_left
        listed = names if fits_its_share else names[:_EXAMPLES]
        budget -= sum(map(len, listed))
        rows.append({"reasons": reasons, "count": len(names), "names": sorted(listed)})
    return json.dumps(rows[::-1], separators=(",", ":"))


def decode(value: str) -> list[NodeRejection]:
    """Parse the annotation's value. Raises ValueError if it is malformed."""
    try:
        return [
            NodeRejection(tuple(map(str, row["reasons"])), int(row["count"]), tuple(map(str, row["names"])))
            for row in json.loads(value)
        ]
    except (TypeError, KeyError, OverflowError, RecursionError) as error:
        raise ValueError(f"malformed {ANNOTATION} annotation: {error!r}") from None
