"""Declares scenarios and finds them."""

import hashlib
import pkgutil
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import cache
from importlib import import_module
from typing import Any, NamedTuple

from tests.controllers.upstream import scenarios

#: Matches the namespace of any scenario.
NAMESPACE = r"ns-[0-9a-f]{8}"


class Difference(NamedTuple):
    """An intended difference: where the recorded state has the pattern ``then``, ours has ``now`` (as in ``re.sub``).

    The pattern is applied in multi-line mode to the whole state of each step whose title matches ``step``.
    """

    why: str
    then: str
    now: str
    step: str = ""


@dataclass(frozen=True)
class Scenario:
    file: str
    name: str
    script: Callable[[Any], Awaitable[None]]
    controllers: tuple[str, ...]
    kinds: tuple[str, ...]
    racy: tuple[str, ...]
    differences: tuple[Difference, ...]
    alone: bool

    @property
    def id(self) -> str:
        return f"{self.file}.{self.name}"

    @property
    def namespace(self) -> str:
        return f"ns-{hashlib.sha256(self.id.encode()).hexdigest()[:8]}"


def scenario(
    controllers: str,
    kinds: str,
    *,
    racy: Sequence[str] = (),
    differences: Sequence[Difference] = (),
    alone: bool = False,
) -> Callable[[Callable[[Any], Awaitable[None]]], Scenario]:
    """Declare a scenario.

    ``controllers``: the names or aliases of the controllers that it covers (or ``scheduler``), separated by spaces.
    ``kinds``: the kinds whose objects, and the events about them, are compared.
    ``racy``: patterns of lines that differ between two runs of the real components; they are left out.
    ``alone``: run while no other scenario does, and with no other scenario's nodes. This is slower.
    """

    def declare(script: Callable[[Any], Awaitable[None]]) -> Scenario:
        file = script.__module__.rpartition(".")[2]
        covered, compared = tuple(controllers.split()), tuple(kinds.split())
        return Scenario(file, script.__name__, script, covered, compared, tuple(racy), tuple(differences), alone)

    return declare


@cache
def all_scenarios() -> list[Scenario]:
    modules = [
        import_module(f"{scenarios.__name__}.{found.name}") for found in pkgutil.iter_modules(scenarios.__path__)
    ]
    return [value for module in modules for value in vars(module).values() if isinstance(value, Scenario)]
