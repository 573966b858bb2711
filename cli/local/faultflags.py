"""The flags that choose random faults, which ``mk8s with`` and ``mk8s envtest`` share."""

from collections.abc import Sequence
from typing import Literal

from minik8s.cli import flags
from minik8s.cli.flags import FlagError, Options

type Seed = int | Literal["random"]

WATCH_KINDS = ("delay", "close", "expire")
ALL_KINDS = (*WATCH_KINDS, "stale", "conflict", "throttle", "timeout")
_GROUPS = {"watch": WATCH_KINDS, "all": ALL_KINDS}
#: The User-Agents of the tools with which scripts set up and check. They do not retry.
_SPARED = ("kubectl", "mk8s")


def _read_seed(text: str) -> Seed:
    if text == "random":
        return "random"
    if not (text.isascii() and text.isdigit()):
        raise ValueError("the seed must be a whole number")
    return int(text)


def _read_words(text: str) -> list[str]:
    return [word.strip() for word in text.split(",") if word.strip()]


def _read_kinds(text: str) -> list[str]:
    return [kind for word in _read_words(text) or [text] for kind in _group(word)]


def _group(word: str) -> tuple[str, ...]:
    if word not in (*ALL_KINDS, *_GROUPS):
        raise ValueError(f"there is no fault {word!r}; choose from {', '.join([*ALL_KINDS, *_GROUPS])}")
    return _GROUPS.get(word, (word,))


def _read_rates(text: str) -> list[tuple[str, float]]:
    chances = []
    for word in _read_words(text) or [text]:
        name, _, number = word.partition("=")
        invalid = ValueError(f"{word!r}: expected a fault and a chance from 0 to 1, such as delay=0.3")
        try:
            chance = float(number)
        except ValueError:
            raise invalid from None
        if not 0 <= chance <= 1:
            raise invalid
        chances += [(kind, chance) for kind in _group(name)]
    return chances


def seed_flag(target: str) -> Seed | None:
    help = f"disturb {target} with random faults that a real cluster can produce"
    return flags.optional(_read_seed, help, placeholder="SEED", implied="random")


def kinds_flag(default: str) -> list[str] | None:
    help = (
        "the faults to inject: delay, close, expire, stale, conflict, throttle, timeout, watch (the first three) "
        f"or all (default: {default})"
    )
    return flags.optional_list(_read_kinds, help, placeholder="KIND,...")


class FaultFlags(Options):
    faults: Seed | None = seed_flag("the command's requests and watches")
    fault_kinds: list[str] | None = kinds_flag("all")
    fault_rates: list[tuple[str, float]] | None = flags.optional_list(
        _read_rates,
        "also inject these faults, with these chances from 0 to 1 instead of their default ones",
        placeholder="KIND=CHANCE,...",
    )
    fault_spare: list[str] | None = flags.optional_list(
        _read_words,
        "user names or starts of User-Agents that get no faults; empty for none (default: kubectl,mk8s)",
        placeholder="CLIENT,...",
    )


def check(options: FaultFlags) -> None:
    """Raise FlagError if faults are refined but not switched on, or if their rates cannot all be met."""
    refinements = (options.fault_kinds, options.fault_rates, options.fault_spare)
    if options.faults is None and any(value is not None for value in refinements):
        raise FlagError("--fault-kinds, --fault-rates and --fault-spare need --faults")
    chances = dict(options.fault_rates or ())
    if round(sum(chances.get(kind, 0) for kind in WATCH_KINDS), 9) > 1:
        raise FlagError(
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
    return [word for word in argv if word.partition("=")[0] != "--faults"]
