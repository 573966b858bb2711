"""Learns which random values are always equal, such as a password in two Secrets, and checks that they still are."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from minik8s.operatorcheck.checkpoint import Ref

#: An object's identity, and the path of a field in it.
Place = tuple[Ref, str]
Values = Mapping[Place, str]


def equal_places(runs: Sequence[Values]) -> list[list[Place]]:
    """Return the sets of places that hold one value within each run, but not the same one in all runs."""
    by_values = defaultdict(list)
    for place in sorted(runs[0]):
        if all(place in run for run in runs):
            by_values[tuple(run[place] for run in runs)].append(place)
    return [places for values, places in by_values.items() if len(places) > 1 and len(set(values)) > 1]


def broken(relations: Sequence[Sequence[Place]], values: Values) -> Iterator[tuple[Place, Place]]:
    """Yield two places with different values for each relation that no longer holds. Absent places do not count."""
    for relation in relations:
        places = [place for place in relation if place in values]
        if others := [place for place in places if values[place] != values[places[0]]]:
            yield places[0], others[0]
