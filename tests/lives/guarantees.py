"""The five guarantees that hold after every step, and the errors that say which one broke."""

import contextlib
import math
import time
from pathlib import Path

from tests import waiting

#: The life's own cgroup, with cgroup v2 alone or beside v1.
_PRESSURE_FILES = (Path("/sys/fs/cgroup/cpu.pressure"), Path("/sys/fs/cgroup/unified/cpu.pressure"))
_MOST_SLOWDOWN = 6

KEPT = "1. What was acknowledged is there, unless the user deleted it"
UNTOUCHED = "2. Other clusters and the user's files are untouched"
DONE = "3. Exit 0 means that it is done, and a backup restores to a state that once existed"
ADVICE = "4. After a failure, the command that the message prints works"
PURGED = "5. A purge leaves nothing"


class Broken(Exception):
    """The product has broken a guarantee, and no delay explains it."""

    def __init__(self, guarantee, message):
        super().__init__(message)
        self.guarantee = guarantee


class Late(Broken):
    """Something did not happen in time or at all, which a busy machine may explain."""


class NotYet(Exception):
    """A reading that may still change, or could not be taken."""


def require(condition, guarantee, message):
    if not condition:
        raise Broken(guarantee, message)


def require_equal(found, expected, guarantee, what):
    """Compare two dictionaries, and name the keys that differ."""
    keys = sorted(key for key in found.keys() | expected.keys() if found.get(key) != expected.get(key))
    lines = [
        f"\n  {key}: {found.get(key, 'missing')!s:.150}, expected {expected.get(key, 'none')!s:.150}"
        for key in keys[:10]
    ]
    require(not keys, guarantee, f"{what}:{''.join(lines)}")


def _stalled_seconds():
    """Return for how long some process of the life has waited for a CPU, or None if the kernel does not say."""
    for file in filter(Path.exists, _PRESSURE_FILES):
        with contextlib.suppress(OSError):
            return int(file.read_text().splitlines()[0].rpartition("total=")[2]) / 1e6
    return None


class Deadline:
    """Passes after some seconds in which the life got the CPU that it asked for, so that other load does not count."""

    def __init__(self, seconds):
        self._seconds = seconds
        self._began = time.monotonic()
        self._stalled = _stalled_seconds()

    @property
    def elapsed(self):
        return time.monotonic() - self._began

    def has_passed(self):
        if self.elapsed < self._seconds:
            return False
        if self._stalled is None:
            return self.elapsed > waiting.stretched(self._seconds)
        stalled = _stalled_seconds() - self._stalled
        return self.elapsed > min(self._seconds + stalled, self._seconds * _MOST_SLOWDOWN)


def soon(reading, guarantee, what, seconds=45):
    """Return the first true result of ``reading``."""
    deadline = Deadline(seconds)

    def attempt():
        is_last = deadline.has_passed()
        try:
            result = reading()
        except NotYet as error:
            result = error
        else:
            if result:
                return result
        if is_last:
            raise Late(guarantee, f"not within {deadline.elapsed:.0f} s: {what} (last: {str(result)[:700]})")
        return None

    return waiting.eventually(attempt, what, math.inf, interval=0.1)
