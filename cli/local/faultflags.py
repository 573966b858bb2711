"""The flags that choose random faults, which ``mk8s with`` and ``mk8s envtest`` share."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minik8s.cli.options.commands import FaultFlags
    from minik8s.cli.util.arguments import Reader

WATCH_KINDS = ("delay", "close", "expire")
ALL_KINDS = (*WATCH_KINDS, "stale", "conflict", "throttle", "timeout")
_GROUPS = {"watch": WATCH_KINDS, "all": ALL_KINDS}
#: The User-Agents of the tools with which scripts set up and check. They do not retry.
_SPARED = ("kubectl", "mk8s")


def check(parser: argparse.ArgumentParser, options: FaultFlags) -> None:
    """Exit with a usage error if faults are refined but not switched on, or if their rates cannot all be met."""
    refinements = (options.fault_kinds, options.fault_rates, options.fault_spare)
    if options.faults is None and any(value is not None for value in refinements):
        parser.error("--fault-kinds, --fault-rates and --fault-spare need --faults")
    chances = dict(options.fault_rates or ())
    if round(sum(chances.get(kind, 0) for kind in WATCH_KINDS), 9) > 1:
        parser.error(
            "--fault-rates: an event gets one fault at most, so delay, close and expire may add up to 1 at most"
        )


def rates(options: FaultFlags, default_kinds: Sequence[str]) -> dict[str, float | None]:
    """Return the chosen faults, each with its chance, or with None for the default chance."""
    return {**dict.fromkeys(options.fault_kinds or default_kinds), **dict(options.fault_rates or ())}


def spared(options: FaultFlags) -> list[str]:
    """Return the clients that get no faults."""
    return list(_SPARED) if options.fault_spare is None else options.fault_spare


def without_seed(argv: list[str]) -> list[str]:
    """Return the arguments other than ``--faults``."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--faults", nargs="?")
    return parser.parse_known_args(argv)[1]


def _words(text: str) -> list[str]:
    return [word.strip() for word in text.split(",") if word.strip()]


def _kinds(text: str) -> list[str]:
    return [kind for word in _words(text) or [text] for kind in _group(word)]


def _group(word: str) -> tuple[str, ...]:
    if word not in (*ALL_KINDS, *_GROUPS):
        raise argparse.ArgumentTypeError(f"there is no fault {word!r}; choose from {', '.join([*ALL_KINDS, *_GROUPS])}")
    return _GROUPS.get(word, (word,))


def _rates(text: str) -> list[tuple[str, float]]:
    chances = []
    for word in _words(text) or [text]:
        name, _, number = word.partition("=")
        invalid = argparse.ArgumentTypeError(f"{word!r}: expected a fault and a chance from 0 to 1, such as delay=0.3")
        try:
            chance = float(number)
        except ValueError:
            raise invalid from None
        if not 0 <= chance <= 1:
            raise invalid
        chances += [(kind, chance) for kind in _group(name)]
    return chances


READERS: dict[str, Reader] = {"fault_kinds": _kinds, "fault_rates": _rates, "fault_spare": _words}
