"""The CEL semver library: ``semver("1.2.3").isLessThan(semver("2.0.0-rc.1"))``."""

import re
from functools import total_ordering
from typing import override

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.values import named

versions = Library()
_SEMVER = "kubernetes.Semver"
_MAX_LENGTH = 1000
_MAX_DIGITS = 20  # of a uint64


@named(_SEMVER)
@total_ordering
class Semver:
    """A semantic version. Numeric identifiers sort before alphanumeric ones, and pre-releases before their release."""

    __slots__ = ("numbers", "order")

    def __init__(self, numbers: tuple[int, int, int], prerelease: str) -> None:
        self.numbers = numbers
        identifiers = prerelease.split(".") if prerelease else []
        keys = [(0, int(part), "") if part.isdecimal() else (1, 0, part) for part in identifiers]
        is_release = not identifiers
        self.order = (*numbers, is_release, keys)

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Semver) and self.order == other.order

    def __lt__(self, other: Semver) -> bool:
        return self.order < other.order

    @override
    def __hash__(self) -> int:
        return hash(self.numbers)


def parse(text: str) -> Semver:
    """Parse a semantic version. Raises Failure with upstream's message."""
    if not text:
        raise Failure("Version string empty")
    parts = text[:_MAX_LENGTH].split(".", 2)
    if len(parts) != 3 or len(text) > _MAX_LENGTH:
        raise Failure("No Major.Minor.Patch elements found")
    patch, plus, build = parts[2].partition("+")
    patch, dash, prerelease = patch.partition("-")
    numbers = (_parse_number("major", parts[0]), _parse_number("minor", parts[1]), _parse_number("patch", patch))
    if dash:
        for identifier in prerelease.split("."):
            _validate_identifier("prerelease", identifier)
    if plus:
        for identifier in build.split("."):
            _validate_identifier("build meta data", identifier)
    return Semver(numbers, prerelease)


def _parse_number(name: str, text: str) -> int:
    if not text.isdecimal() or not text.isascii() or len(text) > _MAX_DIGITS:
        raise Failure(f'Invalid character(s) found in {name} number "{text}"')
    if len(text) > 1 and text[0] == "0":
        raise Failure(f'{name.capitalize()} number must not contain leading zeroes "{text}"')
    return int(text)


def _validate_identifier(kind: str, word: str) -> None:
    if not word:
        raise Failure("Prerelease is empty" if kind == "prerelease" else "Build meta data is empty")
    if not re.fullmatch("[0-9A-Za-z-]+", word):
        raise Failure(f'Invalid character(s) found in {kind} "{word}"')
    if kind == "prerelease" and word.isdecimal() and len(word) > 1 and word[0] == "0":
        raise Failure(f'Numeric PreRelease version must not contain leading zeroes "{word}"')


def normal(text: str) -> str:
    """Normalize a loose version string: ``v1.02`` becomes ``1.2.0``."""
    parts = [re.sub("^0+(?=[0-9])", "", part) for part in text.removeprefix("v").split(".", 2)]
    if len(parts) < 3 and re.search("[+-]", parts[-1]):
        raise Failure("short version cannot contain PreRelease/Build meta data")
    return ".".join([*parts, "0", "0"][:3])


@versions(f"semver(string) -> {_SEMVER}", metered=True, base_cost=30)
def semver(budget: Budget, text: str) -> Semver:
    budget.spend_scan(len(text))
    return parse(text)


@versions(f"semver(string, bool) -> {_SEMVER}", metered=True, base_cost=30)
def semver_normal(budget: Budget, text: str, normalize: bool) -> Semver:
    budget.spend_scan(len(text))
    return parse(normal(text) if normalize else text)


@versions("isSemver(string) -> bool", metered=True, base_cost=30)
def is_semver(budget: Budget, text: str) -> bool:
    return is_semver_normal(budget, text, False)


@versions("isSemver(string, bool) -> bool", metered=True, base_cost=30)
def is_semver_normal(budget: Budget, text: str, normalize: bool) -> bool:
    try:
        semver_normal(budget, text, normalize)
    except Failure:
        return False
    return True


for _index, _name in enumerate(("major", "minor", "patch")):
    versions.add(f"({_SEMVER}).{_name}() -> int", lambda version, index=_index: version.numbers[index])
versions.add(f"({_SEMVER}).isGreaterThan({_SEMVER}) -> bool", lambda one, other: one > other)
versions.add(f"({_SEMVER}).isLessThan({_SEMVER}) -> bool", lambda one, other: one < other)
versions.add(f"({_SEMVER}).compareTo({_SEMVER}) -> int", lambda one, other: (one > other) - (one < other))
