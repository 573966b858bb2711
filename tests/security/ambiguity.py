"""Decides by static analysis, without a clock, whether a regular expression can take more than linear time.

A backtracking engine tries every path through the expression's NFA before it gives up. The number of paths is
bounded for any text unless the NFA has one of two shapes, both with a word ``v`` that can be pumped:

- a state from which ``v`` leads back to itself in two ways: the number of paths doubles with each ``v``;
- a state ``p`` from which ``v`` leads both to itself and to another state ``q`` with a loop on ``v``: the paths grow
  with the text's length, and the time with its square.

See Weideman, van der Merwe, Berglund, Watson: "Analyzing Matching Time Behavior of Backtracking Regular Expression
Matchers by Using Ambiguity of NFA", 2016. A state is a position in the expression that reads a character. Transitions
are counted with their multiplicity, because ``(a*)*`` has one state and still exponentially many paths.
"""

import itertools
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from re import _compiler, _parser  # type: ignore[attr-defined]
from typing import Any, NamedTuple

#: One character for each group that character classes and categories tell apart.
_ALPHABET = "".join(map(chr, range(128))) + "\x85\xa0²éßµμ٣\u2028中"
#: The methods of ``re`` that try the pattern at every position.
_SEARCHING = frozenset(("search", "findall", "finditer", "sub", "subn", "split"))
#: A bounded repetition is unrolled at most this often: it cannot be pumped itself, but its neighbours may be.
_COPIES = 2
_REPEATS = (_parser.MAX_REPEAT, _parser.MIN_REPEAT, _parser.POSSESSIVE_REPEAT)


class _Fragment(NamedTuple):
    """The NFA of a subexpression: its first and last states, and the number of ways it matches the empty string."""

    first: Counter[int]
    last: Counter[int]
    empty: int


class _Automaton:
    """An expression's NFA. ``characters`` holds a bit set for each state, ``transitions`` counts the edges."""

    def __init__(self, pattern: str | bytes, flags: int) -> None:
        self.characters: list[int] = []
        self.transitions: Counter[tuple[int, int]] = Counter()
        self._alphabet = _ALPHABET if isinstance(pattern, str) else bytes(range(256))
        self._parsed = _parser.parse(pattern, flags)
        self.root = self._sequence(self._parsed)

    def allow_any_prefix(self) -> None:
        """Prefix the NFA with ``.*``, as a search does, unless the pattern is anchored."""
        if self._parsed and self._parsed[0] == (_parser.AT, _parser.AT_BEGINNING):
            return
        anything = self._add_state((1 << len(self._alphabet)) - 1)
        self._connect(anything, anything)
        self._connect(anything, self.root)

    def _add_state(self, characters: int) -> _Fragment:
        state = len(self.characters)
        self.characters.append(characters)
        return _Fragment(Counter([state]), Counter([state]), 0)

    def _connect(self, before: _Fragment, after: _Fragment) -> None:
        for (p, n), (q, m) in itertools.product(before.last.items(), after.first.items()):
            self.transitions[p, q] += n * m

    def _sequence(self, items: Iterable[Any]) -> _Fragment:
        fragment = _Fragment(Counter(), Counter(), 1)
        for item in items:
            fragment = self._concatenate(fragment, self._item(*item))
        return fragment

    def _concatenate(self, a: _Fragment, b: _Fragment) -> _Fragment:
        self._connect(a, b)
        first = Counter(a.first)
        last = Counter(b.last)
        for state, n in b.first.items():
            first[state] += n * a.empty
        for state, n in a.last.items():
            last[state] += n * b.empty
        return _Fragment(+first, +last, a.empty * b.empty)

    def _item(self, operation: Any, argument: Any) -> _Fragment:
        if operation in _REPEATS:
            return self._repeat(*argument)
        if operation is _parser.SUBPATTERN:
            return self._sequence(argument[3])
        if operation is _parser.ATOMIC_GROUP:
            return self._sequence(argument)
        if operation is _parser.BRANCH:
            parts = [self._sequence(branch) for branch in argument[1]]
            first, last = (sum((p[side] for p in parts), Counter[int]()) for side in (0, 1))
            return _Fragment(first, last, sum(p.empty for p in parts))
        if operation in (_parser.AT, _parser.ASSERT, _parser.ASSERT_NOT):
            return _Fragment(Counter(), Counter(), 1)  # reads nothing; to ignore it can only add paths
        if operation is _parser.GROUPREF:
            return self._repeat(0, _parser.MAXREPEAT, [(_parser.ANY, None)])  # any text, to be safe
        return self._add_state(self._characters(operation, argument))

    def _repeat(self, minimum: int, maximum: int, items: Any) -> _Fragment:
        fragment = _Fragment(Counter(), Counter(), 1)
        for _ in range(min(minimum, _COPIES)):
            fragment = self._concatenate(fragment, self._sequence(items))
        if maximum is _parser.MAXREPEAT:
            loop = self._sequence(items)
            self._connect(loop, loop)
            return self._concatenate(fragment, loop._replace(empty=1))
        tail = _Fragment(Counter(), Counter(), 1)
        for _ in range(min(maximum - minimum, _COPIES)):  # each is there only if the one before it is
            tail = self._concatenate(self._sequence(items), tail)
            tail = tail._replace(empty=tail.empty + 1)
        return self._concatenate(fragment, tail)

    def _characters(self, operation: Any, argument: Any) -> int:
        """Return the bit set of the characters that a class matches, by asking Python's own engine."""
        compiled = _compiler.compile(
            _parser.SubPattern(self._parsed.state, [(operation, argument)]), self._parsed.state.flags
        )
        alphabet = self._alphabet
        return sum(1 << i for i in range(len(alphabet)) if compiled.fullmatch(alphabet[i : i + 1]))


def superlinear(pattern: str | bytes, method: str, flags: int = 0) -> str:
    """Return ``exponential`` or ``quadratic`` for a pattern used with this method of ``re``; empty if it is linear."""
    automaton = _Automaton(pattern, flags)
    if method in _SEARCHING:
        automaton.allow_any_prefix()
    characters = automaton.characters
    next_states: dict[int, list[int]] = {}
    for p, q in automaton.transitions:
        next_states.setdefault(p, []).append(q)

    def successors(*states: int) -> Iterator[tuple[int, ...]]:
        """Yield the tuples of states that several paths can reach together by reading one character."""
        for targets in itertools.product(*(next_states.get(p, ()) for p in states)):
            common = -1
            for state in targets:
                common &= characters[state]
            if common:
                yield targets

    loops = [p for p in next_states if _reaches((p,), (p,), successors)]
    for p in loops:
        pairs = _reachable((p, p), successors)
        if any(a != b and _reaches((a, b), (p, p), successors) for a, b in pairs):
            return "exponential"
        parallel_targets = [b for (a, b), count in automaton.transitions.items() if count > 1 and (a, a) in pairs]
        if any(_reaches((b,), (p,), successors) for b in parallel_targets):
            return "exponential"
    for p, q in itertools.permutations(loops, 2):
        if (
            characters[p] & characters[q]
            and _reaches((p,), (q,), successors)
            and _reaches((p, p, q), (p, q, q), successors)
        ):
            return "quadratic"
    return ""


def _reachable(start: tuple[int, ...], step: Callable[..., Iterator[tuple[int, ...]]]) -> set[tuple[int, ...]]:
    reached: set[tuple[int, ...]] = set()
    pending = [start]
    while pending:
        for successor in step(*pending.pop()):
            if successor not in reached:
                reached.add(successor)
                pending.append(successor)
    return reached


def _reaches(start: tuple[int, ...], end: tuple[int, ...], step: Callable[..., Iterator[tuple[int, ...]]]) -> bool:
    return end in _reachable(start, step)
