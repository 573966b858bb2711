"""A linearizability checker: Wing and Gong's search with Lowe's memoization.

A history is a list of operations with call and return times. An operation with an unknown outcome (a timeout, a lost
connection) returns at infinity: it may take effect at any later time, or never. All keys form one state, because
transactions span several. The model defines the state.
"""

from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import Any

FOREVER = float("inf")


@dataclass
class Operation:
    """``step(state) -> (fits, new state)``: whether the observed outcome fits the state, and the state after it."""

    called: float
    returned: float
    step: Callable[[Any], tuple[bool, Any]]
    what: str

    @property
    def unknown(self) -> bool:
        return self.returned == FOREVER


def stuck(history: list[Operation], initial: Hashable) -> list[Operation] | None:
    """Return None if the history is linearizable, else the operations that cannot follow its longest valid prefix."""
    operations = sorted(history, key=lambda op: op.called)
    required = sum(1 << i for i, op in enumerate(operations) if not op.unknown)
    # Depth first over (which operations are done, state); a pair that has failed once fails always.
    stack: list[tuple[int, Any]] = [(0, initial)]
    seen: set[tuple[int, Any]] = {(0, initial)}
    longest = 0
    while stack:
        done, state = stack.pop()
        if done & required == required:
            return None
        if done.bit_count() > longest.bit_count():
            longest = done
        for index in _candidates(operations, done):
            fits, after = operations[index].step(state)
            if not fits:
                continue
            following = (done | 1 << index, after)
            if following not in seen:
                seen.add(following)
                stack.append(following)
    return [operations[index] for index in _candidates(operations, longest)]


def linearizable(history: list[Operation], initial: Hashable) -> bool:
    return stuck(history, initial) is None


def _candidates(operations: list[Operation], done: int) -> list[int]:
    """Return the operations that may be linearized next: those called before any pending operation returned."""
    first_return = FOREVER
    found: list[int] = []
    # Operations are done roughly in order: skip what is done without a gap.
    start = (~done & (done + 1)).bit_length() - 1
    for index in range(start, len(operations)):
        if done >> index & 1:
            continue
        operation = operations[index]
        if operation.called > first_return:
            break
        found.append(index)
        first_return = min(first_return, operation.returned)
    return found
