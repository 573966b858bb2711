"""Compares the state after a step with that of undisturbed runs. Whatever differs between those runs is ignored."""

# ruff: noqa: RUF071 - texts are compared here, not paths

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from os.path import commonprefix
from typing import Literal, NamedTuple

from minik8s.operatorcheck.checkpoint import Checkpoint, Ref, Version
from minik8s.operatorcheck.health import GOOD_CONDITION

_TOKEN = re.compile(r"[^-.]+")
#: A longer value is shown from shortly before the place where it differs.
_SHOWN = 120
_CONTEXT = 20
_SECRET_PATHS = ("data.", "stringData.")
_ABSENT = "absent"
_INDEX = re.compile(r"\[\d+\]")
_SEPARATOR = re.compile(r", ?|\\n")
_CONDITION = re.compile(r"status\.conditions\[type=(.*?)\]")
#: kopf stores what a handler returns under the name of its function.
_HANDLER_RESULT = re.compile(r"status\.\w*(_|resume)")

#: The values of one path in the objects that share an identity, sorted. Empty if none of them has the path.
type _Values = tuple[str, ...]
#: An object's identity, and the path of a field in it.
type Place = tuple[Ref, str]
type Values = Mapping[Place, str]


class Difference(NamedTuple):
    """One way in which a run differs from the baseline.

    ``ref`` is the object's identity, ``path`` that of the field if one differs, and ``text`` the whole sentence. A
    ``failure`` of the operator and a ``refused`` step have no object, and their ``path`` names them. One that
    ``is_trace`` only shows which way the operator took to the state.
    """

    category: Literal["missing", "extra", "stuck", "recreated", "kept", "field", "unequal", "failure", "refused"]
    ref: Ref
    path: str
    text: str
    is_trace: bool = False

    @property
    def kind(self) -> str:
        return self.ref.kind

    @property
    def can_heal(self) -> bool:
        """Whether the operator could still put it right."""
        return self.category not in ("recreated", "failure")


class Names:
    """Learns which parts of object names are random, from the names that several undisturbed runs used."""

    def __init__(self, runs: Sequence[Checkpoint] = ()) -> None:
        used = [{(ref.kind, version.pattern) for ref, version in run.changed.items()} for run in runs]
        self._stable = set.intersection(*used) if used else set()
        tokens = [{token for _, name in names for token in _TOKEN.findall(name)} for names in used]
        self._tokens = set.intersection(*tokens) if used else set()
        patterns = [{(kind, self._generalized(name)) for kind, name in names - self._stable} for names in used]
        self._patterns = set.intersection(*patterns) if used else set()

    def alias(self, kind: str, name: str) -> str:
        """Return the name with ``*`` for its random parts, if the undisturbed runs had such objects."""
        if not self._patterns or (kind, name) in self._stable:
            return name
        pattern = self._generalized(name)
        return pattern if (kind, pattern) in self._patterns else name

    def identity(self, ref: Ref) -> Ref:
        return ref._replace(namespace=self.alias("Namespace", ref.namespace), name=self.alias(ref.kind, ref.name))

    def _generalized(self, name: str) -> str:
        return _TOKEN.sub(lambda token: token[0] if token[0] in self._tokens else "*", name)


@dataclass
class _Group:
    """The objects of a checkpoint that share an identity: one with a fixed name, or any number with generated names.

    ``lost`` counts those that existed before the step and do not exist after it.
    """

    versions: list[Version] = field(default_factory=list)
    deleted: int = 0
    lost: int = 0
    is_changed: bool = False
    is_written: bool = False
    is_derived: bool = False


class _View:
    """A checkpoint's objects by identity, which is the same in every run."""

    def __init__(self, checkpoint: Checkpoint, names: Names) -> None:
        self.checkpoint = checkpoint
        self.groups: dict[Ref, _Group] = defaultdict(_Group)
        self._aliases: dict[str, str] = {}
        self._fields: dict[Ref, dict[str, _Values]] = {}
        for ref, last in {**checkpoint.objects, **checkpoint.changed}.items():
            identity = names.identity(ref._replace(name=last.pattern))
            if "*" in identity.name:
                self._aliases[ref.name] = identity.name
            now = checkpoint.objects.get(ref)
            before = checkpoint.before.get(ref)
            group = self.groups[identity]
            group.versions += [now] if now else []
            group.deleted += checkpoint.deleted[ref]
            group.lost += before is not None and (now is None or now.uid != before.uid)
            group.is_changed |= ref in checkpoint.changed
            group.is_written |= ref in checkpoint.written
            group.is_derived |= last.is_derived

    def fields(self, identity: Ref) -> dict[str, _Values]:
        if identity not in self._fields:
            values = defaultdict(list)
            for version in self.groups[identity].versions:
                for path, value in version.fields.items():
                    if path != "metadata.name":
                        values[self._renamed(path)].append(self._renamed(value))
            self._fields[identity] = {path: tuple(sorted(texts)) for path, texts in values.items()}
        return self._fields[identity]

    @cached_property
    def tokens(self) -> Values:
        """The values that may take part in a relation, of the objects that have an identity to themselves."""
        return {
            (identity, path): value
            for identity, group in self.groups.items()
            if len(group.versions) == 1 and group.is_changed and (group.is_written or not group.is_derived)
            for path, value in group.versions[0].tokens.items()
        }

    def _renamed(self, text: str) -> str:
        return self._random_names.sub(lambda name: self._aliases[name[0]], text) if self._aliases else text

    @cached_property
    def _random_names(self) -> re.Pattern[str]:
        return re.compile("|".join(map(re.escape, sorted(self._aliases, key=len, reverse=True))))


class Baseline:
    """What undisturbed runs look like after each step. ``runs`` holds the checkpoints of at least one."""

    def __init__(self, runs: Sequence[Sequence[Checkpoint]]) -> None:
        self.steps = 0
        self._views: list[list[_View]] = []
        self._relations: dict[int, list[list[Place]]] = {}
        self.extend(runs)

    def extend(self, runs: Sequence[Sequence[Checkpoint]]) -> None:
        """Add the later steps of runs that have gone further. The earlier steps keep the outcomes that they have."""
        outcomes = [[view.checkpoint for view in views] for views in self._views]
        steps = min(map(len, runs))
        outcomes += [[run[step] for run in runs] for step in range(self.steps, steps)]
        self.steps = len(outcomes)
        self.names = Names([run[steps - 1] for run in runs])
        self._views = [[_View(checkpoint, self.names) for checkpoint in each] for each in outcomes]
        self._relations.clear()

    def learn(self, step: int, checkpoint: Checkpoint) -> None:
        """Accept another undisturbed outcome of a step."""
        self._views[step].append(_View(checkpoint, self.names))
        self._relations.pop(step, None)

    def differences(self, step: int, checkpoint: Checkpoint, *, saw_all: bool = True) -> list[Difference]:
        """Return how the checkpoint differs from every undisturbed run, beginning with what the operator wrote.

        ``saw_all`` is false if the operator missed events, and so may rightly have skipped a replacement. An object
        that a built-in controller derives from another is compared only if the operator writes it, but Pods that
        every undisturbed run replaces must be replaced.
        """
        expected = self._views[step]
        actual = _View(checkpoint, self.names)
        views = [*expected, actual]
        identities = {identity for view in views for identity, group in view.groups.items() if group.is_changed}
        differences: list[Difference] = []
        written = {identity for identity in identities if any(view.groups[identity].is_written for view in views)}
        for identity in sorted(identities, key=lambda ref: (ref not in written, ref)):
            groups = [view.groups[identity] for view in views]
            if identity in written or not any(group.is_derived for group in groups):
                differences += _compare(identity, expected, actual, saw_all)
            elif saw_all and identity.kind == "Pod" and _is_never_replaced(groups[-1], groups[:-1]):
                differences.append(_kept(identity))
        differences = _with_stand_ins_as_traces(differences, expected[0], actual)
        return [*differences, *self._broken_relations(step, actual)]

    def _broken_relations(self, step: int, actual: _View) -> Iterator[Difference]:
        if step not in self._relations:
            self._relations[step] = _equal_places([view.tokens for view in self._views[step]])
        for (ref, path), (other_ref, other_path) in _unequal_places(self._relations[step], actual.tokens):
            text = f"{ref}: {path} differs from {other_path} of {other_ref}; without a fault they are equal"
            yield Difference("unequal", ref, path, text)


def _with_stand_ins_as_traces(differences: list[Difference], usual: _View, actual: _View) -> list[Difference]:
    """Mark as traces the objects with random names that stand in for as many missing ones of their kind, and the fields
    that name them. An operator may take an object from a pool if one is ready, and else create it.
    """

    def surplus(kind: str) -> int:
        miscounted = [each.ref for each in differences if each.kind == kind and each.category in ("missing", "extra")]
        return sum(len(actual.groups[ref].versions) - len(usual.groups[ref].versions) for ref in miscounted)

    extra = [each.ref for each in differences if each.category == "extra"]
    # Only a name that undisturbed runs have too is known to be random, and to be meant to last.
    unknown = {ref.kind for ref in extra if "*" not in ref.name or not usual.groups[ref].versions}
    stand_ins = [ref for ref in extra if ref.kind not in unknown and not surplus(ref.kind)]

    def is_trace(difference: Difference) -> bool:
        if difference.category in ("missing", "extra"):
            return any(ref.kind == difference.kind for ref in stand_ins)
        return difference.category == "field" and any(f' is "{ref.name}" ' in difference.text for ref in stand_ins)

    return [each._replace(is_trace=True) if is_trace(each) else each for each in differences]


def _is_never_replaced(group: _Group, usual: list[_Group]) -> bool:
    """Return whether all of these objects have stayed, although each undisturbed run put new ones in their place."""
    return bool(group.versions) and not group.lost and all(peer.lost and peer.versions for peer in usual)


def _kept(identity: Ref) -> Difference:
    return Difference("kept", identity, "", f"{identity} was not replaced, as it is without a fault")


def _compare(identity: Ref, expected: list[_View], actual: _View, saw_all: bool) -> Iterator[Difference]:
    """Compare the objects with one identity: their number first, then their lifetimes and their fields."""
    usual = [view.groups[identity] for view in expected]
    group = actual.groups[identity]
    counts = [len(usual_group.versions) for usual_group in usual]
    count = len(group.versions)
    if count < min(counts):
        text = f"{identity}: {count} instead of {min(counts)}" if count else f"{identity} is missing"
        yield Difference("missing", identity, "", text)
    elif count > max(counts):
        text = f"{identity}: {count} instead of {max(counts)}" if max(counts) else f"{identity} should not exist"
        blocked_by = _blocked_by(group.versions)
        yield Difference("stuck" if blocked_by else "extra", identity, "", text + blocked_by)
    elif count:
        if min(counts):
            yield from _compare_lifetimes(identity, usual, group, saw_all)
        peers = [view.fields(identity) for view in expected if len(view.groups[identity].versions) == count]
        if peers:
            has_handlers = any(map(_is_handled_by_kopf, group.versions))
            yield from _compare_fields(identity, peers, actual.fields(identity), has_handlers)


def _is_handled_by_kopf(version: Version) -> bool:
    annotations = version.obj["metadata"].get("annotations") or ()
    has_progress = "kopf" in (version.obj.get("status") or ())
    return has_progress or any(key.endswith("/last-handled-configuration") for key in annotations)


def _blocked_by(versions: Iterable[Version]) -> str:
    """Return a remark that names the finalizers for which these objects' deletion waits, if any."""
    terminating = [version.obj["metadata"] for version in versions if "deletionTimestamp" in version.obj["metadata"]]
    finalizers = sorted({name for metadata in terminating for name in metadata.get("finalizers") or ()})
    return f": its deletion waits for the finalizer {', '.join(finalizers)}" if finalizers else ""


def _compare_lifetimes(identity: Ref, usual: list[_Group], group: _Group, saw_all: bool) -> Iterator[Difference]:
    """Compare how often a lasting object was deleted and created. An operator that removes its own duplicate of an
    object with a generated name has done no harm.
    """
    most_deletions = max(peer.deleted for peer in usual)
    if "*" in identity.name:
        if group.lost > max(peer.lost for peer in usual):
            yield Difference("recreated", identity, "", f"{identity} was deleted and replaced by a new one")
    elif group.deleted > most_deletions:
        frequency = f" {group.deleted} times instead of {most_deletions}" if most_deletions else ""
        yield Difference("recreated", identity, "", f"{identity} was deleted and created again{frequency}")
    elif _is_terminating(group) and not any(peer.deleted or _is_terminating(peer) for peer in usual):
        yield Difference("recreated", identity, "", f"{identity} is being deleted")
    if saw_all and group.lost < min(peer.lost for peer in usual):
        yield _kept(identity)


def _is_terminating(group: _Group) -> bool:
    return any("deletionTimestamp" in version.obj["metadata"] for version in group.versions)


def _compare_fields(
    identity: Ref, peers: list[dict[str, _Values]], actual: dict[str, _Values], has_handlers: bool
) -> Iterator[Difference]:
    """Compare each field on which the undisturbed runs (``peers``) agree, or that all of them have."""
    random_keys = _parents_of_random_keys(peers)
    for path in sorted({*peers[0], *actual}):
        expected = peers[0].get(path, ())
        value = actual.get(path, ())
        varies = any(peer.get(path, ()) != expected for peer in peers)
        is_lost = not value and all(path in peer for peer in peers)
        has_random_key = not expected and path.startswith(random_keys)
        if value == expected or has_random_key or (varies and not is_lost):
            continue
        if identity.kind == "Secret" and path.startswith(_SECRET_PATHS):
            actual_text, expected_text = _concealed(value, expected)
        else:
            actual_text, expected_text = _excerpts(", ".join(value) or _ABSENT, ", ".join(expected) or _ABSENT)
        text = f"{identity}: {path} is {actual_text} instead of {expected_text}"
        yield Difference("field", identity, path, text, _is_trace(path, peers[0], actual, has_handlers))


def _is_trace(path: str, expected: dict[str, _Values], actual: dict[str, _Values], has_handlers: bool) -> bool:
    """Return whether a field differs only in its order, is the result of a kopf handler that runs only after a fault,
    or belongs to a condition such as ``Progressing`` that is false in one state and absent in the other.
    """
    if _items(path, expected) == _items(path, actual):
        return True
    if condition := _CONDITION.match(path):
        statuses = {fields.get(f"{condition[0]}.status") for fields in (expected, actual)}
        return statuses == {None, ('"False"',)} and not GOOD_CONDITION.fullmatch(condition[1])
    result = _HANDLER_RESULT.match(path)
    return has_handlers and bool(result and not any(other.startswith(result[0]) for other in expected))


def _items(path: str, fields: dict[str, _Values]) -> list[str]:
    """Return the sorted parts of a field's values at any index. Go ranges over a map in the same order most of the
    time, so a few undisturbed runs need not show that it varies.
    """
    anywhere = _INDEX.sub("[]", path)
    start = anywhere.partition("[]")[0]
    paths = [other for other in fields if other.startswith(start) and _INDEX.sub("[]", other) == anywhere]
    values = (value for other in paths for value in fields[other])
    return sorted(part for value in values for part in _SEPARATOR.split(value.removeprefix('"').removesuffix('"')))


def _concealed(actual: _Values, expected: _Values) -> tuple[str, str]:
    """Return placeholders for two different values of a Secret."""
    if not actual:
        return _ABSENT, "<hidden>"
    return "<hidden>", "<another value>" if expected else _ABSENT


def _parents_of_random_keys(peers: list[dict[str, _Values]]) -> tuple[str, ...]:
    """Return the path prefixes of maps with random keys, where each undisturbed run has paths that no other has."""
    if len(peers) < 2:
        return ()
    runs_with = Counter(path for peer in peers for path in peer)
    unique_paths = [sorted(path for path in peer if runs_with[path] == 1) for peer in peers]
    if not all(unique_paths):
        return ()
    prefixes = []
    for start in {commonprefix(paths) for paths in zip(*unique_paths, strict=False)}:
        last_separator = max(map(start.rfind, ".[/-="))
        if last_separator > 0:
            prefixes.append(start[: last_separator + 1])
    return tuple(prefixes)


def _excerpts(*texts: str) -> list[str]:
    """Shorten long texts to the part where they begin to differ."""
    if max(map(len, texts)) <= _SHOWN:
        return list(texts)
    start = max(0, len(commonprefix(texts)) - _CONTEXT)
    end = start + _SHOWN
    lead = "..." if start else ""
    return [lead + text[start:end] + ("..." if len(text) > end else "") for text in texts]


def _equal_places(runs: Sequence[Values]) -> list[list[Place]]:
    """Return the sets of places that share a random value in each run, such as a password in two Secrets."""
    by_values = defaultdict(list)
    for place in sorted(runs[0]):
        if all(place in run for run in runs):
            by_values[tuple(run[place] for run in runs)].append(place)
    return [places for values, places in by_values.items() if len(places) > 1 and len(set(values)) > 1]


def _unequal_places(relations: Sequence[Sequence[Place]], values: Values) -> Iterator[tuple[Place, Place]]:
    """Yield two places with different values for each relation that no longer holds. Absent places do not count."""
    for relation in relations:
        places = [place for place in relation if place in values]
        if others := [place for place in places if values[place] != values[places[0]]]:
            yield places[0], others[0]
