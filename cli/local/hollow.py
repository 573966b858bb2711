"""The ``--hollow-*`` flags of ``mk8s up`` and ``mk8s with``."""

import argparse
from collections.abc import Callable

from minik8s.api import hollowbehavior
from minik8s.cli.flags import OptionalFlags


def given(options: object) -> dict[str, str]:
    """Return the flags that were given, other than the number of nodes, by their names without the prefix."""
    flags = OptionalFlags(options)
    values = {"start-time": flags.hollow_start_time, "crash-rate": flags.hollow_crash_rate}
    values |= {"cpu-usage": flags.hollow_cpu_usage, "memory-usage": flags.hollow_memory_usage}
    values |= {"taint": flags.hollow_taint}
    return {name: value for name, value in values.items() if value}


def _checked_by(parse: str) -> Callable[[str], str]:
    def check(text: str) -> str:
        try:
            getattr(hollowbehavior, parse)(text)
        except ValueError as error:
            raise argparse.ArgumentTypeError(str(error)) from None
        return text

    return check


READERS = {
    "hollow_start_time": _checked_by("parse_start_time"),
    "hollow_crash_rate": _checked_by("parse_crash_rate"),
    "hollow_cpu_usage": _checked_by("parse_usage"),
    "hollow_memory_usage": _checked_by("parse_usage"),
}
