"""How hollow containers behave: their start time, run time, crash rate and resource usage."""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from minik8s.api import hollow
from minik8s.apimachinery import quantity
from minik8s.util.formats.duration import parse_seconds

#: A runtime call cannot be interrupted, so it may take no longer than upstream's ``--runtime-request-timeout``.
_MAX_START_SECONDS = 120.0
_MAX_CRASH_RATE = 3600.0
_MAX_AMOUNT = 1e15
_MAX_PERCENT = 1e6
_MAX_SECONDS = 1e9


class Usage(NamedTuple):
    """A container's usage of a resource: ``amount`` cores or bytes or, if ``relative``, a share of its request."""

    amount: float
    relative: bool = False

    def for_request(self, request: str) -> float:
        """Return the usage, in cores or bytes, of a container with this request."""
        return self.amount * quantity.milli(request) / 1000 if self.relative else self.amount


_IDLE = Usage(0.0)


def _parse_bounded(text: str, maximum: float, expected: str, parse: Callable[[str], float] = float) -> float:
    """Parse a number from 0 to ``maximum``. Raises ValueError, which says what was ``expected``."""
    try:
        value = parse(text)
    except ValueError, OverflowError:
        value = math.nan
    if not 0 <= value <= maximum:
        raise ValueError(f"{text!r}: want {expected}")
    return value


def parse_usage(text: str) -> Usage:
    """Parse a quantity (``250m``, ``64Mi``) or a percentage of the request (``80%``). Raises ValueError."""
    expected = "a quantity such as 250m or 64Mi, or a percentage of the request such as 80%"
    if text.endswith("%"):
        return Usage(
            _parse_bounded(text, _MAX_PERCENT, expected, lambda percent: float(percent[:-1])) / 100, relative=True
        )
    return Usage(_parse_bounded(text, _MAX_AMOUNT, expected, lambda amount: quantity.milli(amount) / 1000))


def parse_start_time(text: str) -> float:
    """Parse a duration of at most two minutes into seconds. Raises ValueError."""
    return _parse_bounded(text, _MAX_START_SECONDS, "a duration from 0s to 2m, such as 500ms", parse_seconds)


def parse_crash_rate(text: str) -> float:
    """Parse a number of crashes per container and hour. Raises ValueError."""
    return _parse_bounded(text, _MAX_CRASH_RATE, "crashes per container and hour, from 0 to 3600, such as 0.5")


def _seconds(text: str) -> float:
    return _parse_bounded(text, _MAX_SECONDS, "a duration such as 30s or 1h", parse_seconds)


def _exit_code(text: str) -> int:
    return int(_parse_bounded(text, 255, "an exit code from 0 to 255", int))


_PARSERS: dict[str, Callable[[str], Any]] = {
    "start-time": parse_start_time,
    "run-time": _seconds,
    "stop-time": _seconds,
    "exit-code": _exit_code,
    "crash-rate": parse_crash_rate,
    "cpu-usage": parse_usage,
    "memory-usage": parse_usage,
}


@dataclass(frozen=True, slots=True)
class Behavior:
    """What each container of a pod pretends to do. Times are in seconds.

    A container takes ``start_time`` to start and ``stop_time`` to obey SIGTERM. After ``run_time``, if that is set,
    it exits with ``exit_code``. It also crashes at random, ``crash_rate`` times an hour on average.
    """

    start_time: float = 0.0
    run_time: float | None = None
    stop_time: float = 0.0
    exit_code: int = 0
    crash_rate: float = 0.0
    cpu_usage: Usage = _IDLE
    memory_usage: Usage = _IDLE

    def overridden(self, annotations: Mapping[str, str]) -> Behavior:
        """Return this behavior with a pod's ``hollow.minik8s.io/`` annotations applied. Raises ValueError."""
        overrides = {}
        for key, text in annotations.items():
            if not key.startswith(hollow.PREFIX):
                continue
            name = key.removeprefix(hollow.PREFIX)
            if name not in _PARSERS:
                raise ValueError(f"unknown annotation {key}: use one of {', '.join(_PARSERS)}")
            try:
                overrides[name.replace("-", "_")] = _PARSERS[name](text)
            except ValueError as error:
                raise ValueError(f"annotation {key}: {error}") from None
        return replace(self, **overrides) if overrides else self
