"""The faults to try, derived from what the operator wrote and saw in undisturbed runs."""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Literal, NamedTuple, cast, override

from minik8s.operatorcheck.baseline import Names
from minik8s.operatorcheck.checkpoint import Ref

type Fault = Literal[
    "crash", "lost-reply", "error-500", "error-503", "stale", "unseen", "unseen-until-next", "unseen-until-restart"
]
_WRITE_FAULTS: tuple[Fault, ...] = ("crash", "lost-reply", "error-500", "error-503")
ERROR_CODES = {"error-500": 500, "error-503": 503}
#: Fault -> the class under which reports count it.
CLASSES: dict[Fault, str] = {
    "crash": "crash",
    "lost-reply": "lost-reply",
    "error-500": "error",
    "error-503": "error",
    "stale": "stale",
    "unseen": "unseen",
    "unseen-until-next": "unseen",
    "unseen-until-restart": "unseen",
}
_POINT_ID = re.compile(
    r"(?P<fault>[\w-]+):(?P<step>\d{1,6})(?:-(?P<restart>\d{1,6}))?"
    r"(?::(?P<verb>\w+):(?P<kind>[^:]+):(?P<name>.*):(?P<nth>\d{1,6}))?"
)


class Action(NamedTuple):
    """A write or a watch event, named so that it is the same in every run.

    ``verb`` is an API verb or an event type, and ``kind`` includes any subresource: ``Widget/status``. ``name``
    includes the namespace unless that is the default one, and has ``*`` for its random parts.
    """

    verb: str
    kind: str
    name: str
    occurrence: int = 1

    @override
    def __str__(self) -> str:
        text = f"{self.verb} {self.kind} {self.name}".rstrip()
        return text if self.occurrence == 1 else f"{text} #{self.occurrence}"


class Occurrence(NamedTuple):
    """A request or a watch event as it was recorded. ``ref`` has ``prefix*`` for a generated name."""

    verb: str
    ref: Ref
    subresource: str = ""
    is_write: bool = False


class Numbering:
    """Turns the occurrences of one step into actions, by counting those that are alike."""

    def __init__(self, names: Names, namespace: str) -> None:
        self._names = names
        self._namespace = namespace
        self.counts: Counter[Action] = Counter()

    def peek(self, occurrence: Occurrence) -> Action:
        """Return the action that this occurrence would be."""
        ref = self._names.identity(occurrence.ref)
        kind = "/".join(filter(None, (ref.kind, occurrence.subresource)))
        name = ref.name if ref.namespace in ("", self._namespace) else f"{ref.namespace}/{ref.name}"
        first = Action(occurrence.verb, kind, name)
        return first._replace(occurrence=self.counts[first] + 1)

    def count(self, occurrence: Occurrence) -> Action:
        action = self.peek(occurrence)
        self.counts[action._replace(occurrence=1)] += 1
        return action


class Point(NamedTuple):
    """One fault at one place. Step 0 is the operator's start.

    A ``stale`` point restarts the operator after step ``restart``, onto the view from just before the action, or
    without an action from the end of ``step``.
    """

    fault: Fault
    step: int
    action: Action | None
    restart: int = 0

    @property
    def id(self) -> str:
        steps = f"{self.step}-{self.restart}" if self.restart else str(self.step)
        return ":".join([self.fault, steps, *map(str, self.action or ())])

    @property
    def last_step(self) -> int:
        """The step after which the fault is over."""
        return self.step + 1 if self.fault == "unseen-until-next" else max(self.step, self.restart)

    @classmethod
    def parse(cls, text: str) -> Point:
        """Return the point with this ``id``. Raises ValueError."""
        match = _POINT_ID.fullmatch(text)
        if not match or match["fault"] not in CLASSES:
            raise ValueError(text)
        is_stale = match["fault"] == "stale"
        if is_stale != bool(match["restart"]) or not (is_stale or match["verb"]):
            raise ValueError(text)
        action = Action(match["verb"], match["kind"], match["name"], int(match["nth"])) if match["verb"] else None
        return cls(cast(Fault, match["fault"]), int(match["step"]), action, int(match["restart"] or 0))

    def describe(self, titles: Sequence[str]) -> str:
        """Explain the fault in a sentence. ``titles`` name the steps, starting with step 0."""
        step = titles[self.step]
        if self.fault == "stale":
            view = f"just before its '{self.action}' in {step}" if self.action else f"the end of {step}"
            return f"After {titles[self.restart]} the operator restarted, and first saw the cluster as of {view}."
        if self.fault == "unseen-until-next":
            return f"The operator's watch showed neither '{self.action}' in {step} nor the next step, and then expired."
        descriptions = {
            "crash": f"the operator was killed after '{self.action}', and restarted",
            "lost-reply": f"'{self.action}' was applied, but answered with 504",
            "unseen": f"the operator's watch expired instead of showing '{self.action}'",
            "unseen-until-restart": f"the operator was restarted before its watch showed '{self.action}'",
        }
        if self.fault in ERROR_CODES:
            return f"In {step}, '{self.action}' failed with {ERROR_CODES[self.fault]}."
        return f"In {step}, {descriptions[self.fault]}."


@dataclass
class StepTrace:
    """The operator's writes that changed something during one step, and the watch events that it was sent."""

    writes: list[Occurrence] = field(default_factory=list)
    events: list[Occurrence] = field(default_factory=list)


def common_actions(runs: Sequence[Sequence[Occurrence]], names: Names, namespace: str) -> list[Action]:
    """Return the actions of one step that occur in most runs, in the order of their first appearance."""
    counts: Counter[Action] = Counter()
    for occurrences in runs:
        counts.update(map(Numbering(names, namespace).count, occurrences))
    return [action for action, count in counts.items() if 2 * count > len(runs)]


class StepActions(NamedTuple):
    """The common actions of one step. ``recreated`` names the kinds that it deletes and the next step applies again.

    ``repeats`` is the number of an earlier step in which the user does the same, if there is one.
    """

    writes: list[Action]
    events: list[Action]
    recreated: frozenset[str] = frozenset()
    repeats: int | None = None


#: A hot loop makes endless writes and events. Those after this many alike are no fault points.
_MAX_OCCURRENCE = 10


def all_points(steps: Sequence[StepActions], *, stale: bool) -> list[Point]:
    """Return every point. ``stale`` says whether the operator ever accepts an old view."""
    points = [point for number, step in enumerate(steps) for point in _points_of(number, step)]
    if stale:
        points += _stale_points(steps)
    return [point for point in points if not point.action or point.action.occurrence <= _MAX_OCCURRENCE]


def _points_of(number: int, step: StepActions) -> Iterator[Point]:
    for write in step.writes:
        yield from (Point(fault, number, write) for fault in _WRITE_FAULTS)
    for event in step.events if number else ():
        yield Point("unseen", number, event)
        if event.verb == "DELETED" and event.kind in step.recreated:
            yield Point("unseen-until-next", number, event)
            yield Point("unseen-until-restart", number, event)


def _stale_points(steps: Sequence[StepActions]) -> Iterator[Point]:
    """An old view does harm if it makes the operator repeat a decision, above all a deletion, that no longer holds."""
    last = len(steps) - 1
    recreations = [number + 1 for number, step in enumerate(steps) if step.recreated]
    for number in range(1, last):
        writes = steps[number].writes
        views = [write for write in writes if write is writes[0] or write.verb.startswith("delete")]
        deletes = any(write.verb.startswith("delete") for write in writes)
        later = next((recreation for recreation in recreations if recreation > number), last if deletes else number + 1)
        for restart in sorted({number + 1, later}):
            yield from (Point("stale", number, view, restart) for view in [*views, None])


def merged(points: Sequence[Point], steps: Sequence[StepActions]) -> list[Point]:
    """Return the points without those that another one stands for.

    - Of writes that differ only in a number, as in ``web-0`` to ``web-5``, the first and the last stay. So do the first
      and the last status write to an object. Other repeated writes each have their own purpose.
    - Of the writes at the operator's start, the first and the last of each verb and kind stay.
    - A silent watch also hides the later events of its kind, so of those only the first of each type stays.
    - A step that repeats an earlier one adds only the writes and events that are new.
    """
    series = defaultdict(list)
    for point in points:
        if not _is_repetition(point, steps):
            series[_series(point)].append(point)
    kept = {alike[0] for alike in series.values()}
    kept |= {alike[-1] for alike in series.values() if CLASSES[alike[-1].fault] != "unseen"}
    return [point for point in points if point in kept]


def _is_repetition(point: Point, steps: Sequence[StepActions]) -> bool:
    earlier = steps[point.step].repeats
    if earlier is None or point.fault == "stale":
        return False
    return point.action in steps[earlier].writes or point.action in steps[earlier].events


def _series(point: Point) -> Hashable:
    action = point.action
    if action is None:
        return point
    if CLASSES[point.fault] == "unseen" or point.step == 0:
        return point._replace(action=Action(action.verb, action.kind, ""))
    occurrence = 0 if action.kind.endswith("/status") else action.occurrence
    return point._replace(action=action._replace(name=re.sub(r"\b\d+\b", "", action.name), occurrence=occurrence))


def without_code(point: Point) -> Point:
    """Return the same point for a write that fails with 500 and with 503."""
    return point._replace(fault="error-500") if point.fault in ERROR_CODES else point


def next_chain(queue: Sequence[Point], wrong: Collection[Point]) -> list[Point]:
    """Return the points for the next run, in the order of their steps: the first of the queue, and all that fit in.

    A run that has recovered from one fault is in the state from which the next step starts, so it can take another
    one there, and no step is replayed for nothing. Points with the fault, verb and kind of a ``wrong`` one would
    likely show the same bug, and wait until no others are left.
    """
    known = set(map(_target, wrong))
    novel = [point for point in queue if _target(point) not in known]
    chain = []
    taken: set[int] = set()
    for point in novel or queue:
        span = range(point.step, point.last_step + 1)
        if taken.isdisjoint(span):
            chain.append(point)
            taken.update(span)
    return sorted(chain, key=lambda point: point.step)


def _target(point: Point) -> Hashable:
    return CLASSES[point.fault], point.action[:2] if point.action else point.step


def schedule(points: Sequence[Point], seed: int) -> list[Point]:
    """Return the points in the order to try them, so that a short budget covers the most different ones.

    The classes of faults take turns. Within a class, each verb and kind comes once before any comes twice, and what
    creates or deletes before what only reports. The operator's start, which is mostly library code, comes last. The
    seed decides the rest, and whether a write fails with 500 or with 503.
    """
    random = Random(seed)
    by_place = {(_likeness(point), point[1:]): point for point in random.sample(points, len(points))}
    first_step = {point.action: point.step for point in sorted(points, key=lambda point: -point.step)}
    ordered = random.sample(list(by_place.values()), len(by_place))
    ordered.sort(key=lambda point: (_mildness(point), point.step > first_step[point.action]))
    ordered = in_turns(ordered, lambda point: (_likeness(point), point.step))
    ordered = in_turns(ordered, lambda point: (_likeness(point), point.step == 0))
    ordered = in_turns(ordered, lambda point: (CLASSES[point.fault], point.step == 0))
    return sorted(ordered, key=lambda point: point.step == 0)


def _mildness(point: Point) -> int:
    """Rank a point by the harm that it is likely to do. Lower is worse."""
    if point.action is None or point.action.verb in ("create", "delete", "deletecollection", "DELETED"):
        return 0
    return 2 if point.action.kind.endswith("/status") or point.action.verb in ("ADDED", "MODIFIED") else 1


def _likeness(point: Point) -> Hashable:
    """Return a key that is equal for points with the same fault, verb and kind. 500 and 503 count as one fault."""
    return "error" if point.fault in ERROR_CODES else point.fault, point.action and point.action[:2]


def in_turns[T](items: Sequence[T], key: Callable[[T], Hashable]) -> list[T]:
    """Reorder the items so that the first with each key comes before any second one, and so on."""
    counts: Counter[Hashable] = Counter()
    turns = []
    for item in items:
        counts[key(item)] += 1
        turns.append(counts[key(item)])
    return [item for _, item in sorted(zip(turns, items, strict=True), key=lambda pair: pair[0])]
