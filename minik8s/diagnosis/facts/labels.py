"""Finds the pods whose labels nearly match a selector."""

import difflib
from collections.abc import Iterable
from typing import NamedTuple, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

_NEAR_MISSES = 3
#: How alike, from 0 to 1, a label must be to count as a misspelling.
_SIMILAR = 0.6
#: A slip costs less than this share of one label's score.
_SLIP = 0.45


def _compare(selector: dict[str, str], labels: dict[str, str]) -> tuple[float, str]:
    """Return how nearly the labels match the selector, from 0 to 1, and how they differ."""
    score = 0.0
    differences = []
    for key, value in selector.items():
        if labels.get(key) == value:
            score += 1
            continue
        alike = difflib.get_close_matches(key, [k for k, v in labels.items() if v == value], 1, 0)
        if key in labels:
            ratio = difflib.SequenceMatcher(None, value.lower(), labels[key].lower()).ratio()
            score += 0.9 * ratio if ratio >= _SIMILAR else 0.5 / len(selector)
            differences.append(f"{key}={labels[key]} instead of {key}={value}")
        elif alike:
            score += 0.8
            differences.append(f"{alike[0]}={value} instead of {key}={value}")
        else:
            differences.append(f"no label {key}")
    return (score / len(selector) if differences else 0.0), " and ".join(differences)


class NearMiss(NamedTuple):
    """A pod, and how its labels differ from a selector."""

    pod: Object
    difference: str

    @override
    def __str__(self) -> str:
        return f"pod/{meta.name(self.pod)} has {self.difference}"


def nearest(selector: dict[str, str], pods: Iterable[Object]) -> list[NearMiss]:
    """Return the pods that come closest to a selector without matching it, one for each kind of difference."""
    misses: dict[str, tuple[float, Object]] = {}
    for pod in {tuple(meta.labels(pod).items()): pod for pod in pods}.values() if selector else ():
        score, difference = _compare(selector, meta.labels(pod))
        if score >= 0.5:
            misses.setdefault(difference, (score, pod))
    best = max((score for score, _ in misses.values()), default=0)
    return [NearMiss(pod, difference) for difference, (score, pod) in misses.items() if score == best][:_NEAR_MISSES]


def is_misspelt(selector: dict[str, str], labels: dict[str, str]) -> bool:
    """Return whether a selector would match labels but for a slip. One for another application does not."""
    return bool(selector) and _compare(selector, labels)[0] >= 1 - _SLIP / len(selector)
