"""Reads what a check takes over from earlier ones: the accepted findings, and the report to continue."""

from collections.abc import Sequence
from typing import NamedTuple

import orjson

from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.points import Point, without_code
from minik8s.operatorcheck.report import Status
from minik8s.util.formats import reader

_DONE: tuple[Status, ...] = ("passed", "not reached")


def read_accepted(path: str) -> frozenset[str]:
    """Read a file with one identity a line, in which ``#`` starts a comment. Raises CheckError or ReadError."""
    identities = set()
    for number, line in enumerate(reader.read_bytes(path).decode("utf-8-sig", errors="replace").splitlines(), 1):
        identity = line.partition("#")[0].strip()
        category, _, rest = identity.partition(":")
        if identity and not (category.replace("-", "").isalpha() and rest[:1].strip()):
            raise CheckError(f"{path}:{number}: use an identity from a report, such as missing:Service:NAME")
        identities.add(identity)
    return frozenset(identities - {""})


class EarlierReport(NamedTuple):
    """The steps of an earlier check, and the status of its points."""

    steps: list[str]
    points: dict[Point, Status]

    def obstacle(self, steps: Sequence[str]) -> str:
        """Return why a check with these steps must start from the beginning, if it must."""
        if list(steps) != self.steps:
            return "its steps were different"
        return "" if {"not run", "suspect"} & set(self.points.values()) else "it had no points left"

    def split(self, points: Sequence[Point]) -> tuple[dict[Point, Status], list[Point]]:
        """Return the points that need no other run, and the rest. Those that ended wrong run again, and first."""
        status = {point: self.points.get(without_code(point), "not run") for point in points}
        done = {point: status[point] for point in points if status[point] in _DONE}
        rest = [point for point in points if point not in done]
        return done, sorted(rest, key=lambda point: status[point] == "not run")


def read_report(path: str) -> EarlierReport:
    """Read a report of ``--json``. Raises CheckError or ReadError."""
    content = reader.read_bytes(path)
    try:
        report = orjson.loads(content)
        points = {without_code(Point.parse(point["id"])): point["status"] for point in report["points"]}
        if not all(isinstance(status, str) for status in points.values()):
            raise ValueError(path)
        return EarlierReport(list(report["steps"]), points)
    except ValueError, LookupError, TypeError:
        raise CheckError(f"{path} is not a report that --json has written") from None
