"""CronJob schedules: the one parser, for validation and for the controller (upstream: robfig/cron's standard parser).

A schedule is five fields (minute, hour, day of month, month, day of week), a descriptor such as ``@daily``, or
``@every DURATION``. Error messages are upstream's. Times are seconds since the epoch.
"""

import re
from datetime import UTC, date, datetime, timedelta, tzinfo
from typing import NamedTuple
from zoneinfo import ZoneInfo

from minik8s.apimachinery.errors import quote
from minik8s.util.formats.duration import parse_seconds

_DESCRIPTORS = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_DAYS = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
#: Upstream searches five years ahead.
_HORIZON_DAYS = 366 * 5
_DAY = 86400.0
_LOOKBACK_SECONDS = (60.0, 3600.0, _DAY, 31 * _DAY, 400 * _DAY, _HORIZON_DAYS * _DAY)
#: Go's durations are 64-bit nanoseconds.
_MAX_DURATION = 2**63 / 1e9


class ScheduleError(ValueError):
    """The schedule cannot be parsed."""


class Bounds(NamedTuple):
    """The range of one cron field, and the names that may stand for its values."""

    low: int
    high: int
    names: dict[str, int]


_FIELDS = (
    Bounds(0, 59, {}),
    Bounds(0, 23, {}),
    Bounds(1, 31, {}),
    Bounds(1, 12, {name: i for i, name in enumerate(_MONTHS, 1)}),
    Bounds(0, 6, {name: i for i, name in enumerate(_DAYS)}),
)


def problem(schedule: str) -> str:
    """Return the first error in a cron schedule, or "" if it is valid."""
    try:
        Schedule(schedule)
    except ScheduleError as error:
        return str(error)
    return ""


def load_zone(name: str) -> tzinfo:
    """Load a time zone by name. Raises ScheduleError if it is unknown."""
    if name in ("", "UTC", "Local"):
        return UTC
    try:
        return ZoneInfo(name)
    except KeyError, ValueError, OSError, TypeError, RecursionError:  # the last two: from importing out of tzdata
        raise ScheduleError(f"unknown time zone {name}") from None


class Schedule:
    """A parsed schedule. A ``TZ=`` or ``CRON_TZ=`` prefix overrides ``zone``. Raises ScheduleError."""

    def __init__(self, text: str, zone: tzinfo = UTC) -> None:
        self._zone = zone
        #: The seconds of ``@every``, which counts from the last run and not by the clock; else 0.
        self._every = 0
        if text.startswith(("TZ=", "CRON_TZ=")):
            prefix, _, rest = text.partition(" ")
            name = prefix.partition("=")[2]
            text = rest.strip()
            try:
                self._zone = load_zone(name)
            except ScheduleError as error:
                raise ScheduleError(f"provided bad location {name}: {error}") from None
        if text.startswith("@every "):
            self._every = _interval(text)
            return
        if text.startswith("@") and text not in _DESCRIPTORS:
            raise ScheduleError(f"unrecognized descriptor: {text}")
        fields = _DESCRIPTORS.get(text, text).split()
        if len(fields) != len(_FIELDS):
            raise ScheduleError(f"expected exactly {len(_FIELDS)} fields, found {len(fields)}: [{' '.join(fields)}]")
        values, stars = zip(*map(_parse_field, fields, _FIELDS, strict=False), strict=True)
        self._minutes, self._hours, self._days, self._months, self._weekdays = values
        # If both day fields are restricted, matching either is enough.
        _, _, any_day, _, any_weekday = stars
        self._either_day = not (any_day or any_weekday)

    def next_after(self, when: float) -> float | None:
        """Return the first scheduled time after ``when``, or None if the schedule never fires (31 February)."""
        if self._every:
            return when // 1 + self._every
        start = datetime.fromtimestamp(when, self._zone)
        for offset in range(min(_HORIZON_DAYS, (date.max - start.date()).days)):
            day = start.date() + timedelta(days=offset)
            if not self._matches(day):
                continue
            for hour in self._hours:
                if offset == 0 and hour < start.hour:
                    continue
                scheduled = self._first_in(day, hour, when)
                if scheduled is not None:
                    return scheduled
        return None

    def _matches(self, day: date) -> bool:
        in_month = day.day in self._days
        in_week = day.isoweekday() % 7 in self._weekdays
        day_matches = (in_month or in_week) if self._either_day else (in_month and in_week)
        return day.month in self._months and day_matches

    def _first_in(self, day: date, hour: int, after: float) -> float | None:
        """Return the first scheduled time that falls in ``hour`` of ``day`` and is later than ``after``, or None.

        An hour that a daylight saving change skips has no scheduled times; in an hour that it repeats, each occurs
        twice.
        """
        for fold in (0, 1):
            for minute in self._minutes:
                scheduled = datetime(
                    day.year, day.month, day.day, hour, minute, tzinfo=self._zone, fold=fold
                ).timestamp()
                if scheduled > after:
                    local = datetime.fromtimestamp(scheduled, self._zone)
                    if (local.hour, local.minute) == (hour, minute):
                        return scheduled
        return None

    def last_between(self, earliest: float, now: float) -> float | None:
        """Return the latest scheduled time in (``earliest``, ``now``], or None."""
        if self._every:
            runs = (now - earliest // 1) // self._every
            return earliest // 1 + runs * self._every if runs > 0 else None
        # Search nearby first: most schedules are frequent.
        for window in _LOOKBACK_SECONDS:
            start = max(earliest, now - window)
            scheduled = None
            candidate = self.next_after(start)
            while candidate is not None and candidate <= now:
                scheduled = candidate
                candidate = self.next_after(candidate)
            if scheduled is not None or start == earliest:
                return scheduled
        return None

    def upcoming(self, last_run: float, now: float) -> float | None:
        """Return the first scheduled time after ``now``, given that the schedule last fired at ``last_run``."""
        return self.next_after((self.last_between(last_run, now) or last_run) if self._every else now)


def _interval(descriptor: str) -> int:
    """Parse the duration of an ``@every`` descriptor into whole seconds, at least one."""
    text = descriptor.removeprefix("@every ")
    try:
        seconds = parse_seconds(re.sub(r"^\+(?!-)|^-(?=0$)", "", text).replace("\N{GREEK SMALL LETTER MU}", "u"))
    except ValueError:
        seconds = _MAX_DURATION
    if abs(seconds) >= _MAX_DURATION or re.search(r"(?![0-9])\d", text):
        raise ScheduleError(f"failed to parse duration {descriptor}: time: invalid duration {quote(text)}")
    return max(1, int(round(seconds, 9)))


def _parse_field(text: str, bounds: Bounds) -> tuple[list[int], bool]:
    """Parse one cron field into its sorted values and whether it contains a plain ``*``."""
    ranges = [_parse_range(part, bounds) for part in text.split(",") if part]
    return sorted({value for values, _ in ranges for value in values}), any(star for _, star in ranges)


def _parse_range(text: str, bounds: Bounds) -> tuple[range, bool]:
    """Parse ``*``, ``a`` or ``a-b``, each with an optional ``/step``."""
    span, *steps = text.split("/")
    low, *high = span.split("-")
    star = low in ("*", "?")
    if star:
        start = bounds.low
        end = bounds.high
    else:
        start = _parse_number(low, bounds.names)
        if len(high) > 1:
            raise ScheduleError(f"too many hyphens: {text}")
        end = _parse_number(high[0], bounds.names) if high else start
    if len(steps) > 1:
        raise ScheduleError(f"too many slashes: {text}")
    step = _parse_number(steps[0], {}) if steps else 1
    if steps and not high:
        end = bounds.high
    if start < bounds.low:
        raise ScheduleError(f"beginning of range ({start}) below minimum ({bounds.low}): {text}")
    if end > bounds.high:
        raise ScheduleError(f"end of range ({end}) above maximum ({bounds.high}): {text}")
    if start > end:
        raise ScheduleError(f"beginning of range ({start}) beyond end of range ({end}): {text}")
    if step == 0:
        raise ScheduleError(f"step of range should be a positive number: {text}")
    return range(start, end + 1, step), star and step == 1


def _parse_number(text: str, names: dict[str, int]) -> int:
    if text.lower() in names:
        return names[text.lower()]
    failure = f"failed to parse int from {text}: strconv.Atoi: parsing {quote(text)}"
    match = re.fullmatch(r"([+-]?)([0-9]+)", text)
    if match is None:
        raise ScheduleError(f"{failure}: invalid syntax")
    digits = match[2].lstrip("0") or "0"
    if len(digits) > 19 or int(digits) >= 2**63:
        raise ScheduleError(f"{failure}: value out of range")
    number = int(match[1] + digits)
    if number < 0:
        raise ScheduleError(f"negative number ({number}) not allowed: {text}")
    return number
