"""The five guarantees that hold after every step, and the errors that say which one broke."""

from tests import waiting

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
    lines = [f"\n  {key}: {found.get(key, 'missing')}, expected {expected.get(key, 'none')}" for key in keys[:10]]
    require(not keys, guarantee, f"{what}:{''.join(lines)}")


def soon(reading, guarantee, what, seconds=45, interval=0.1):
    """Return the first true result of ``reading``. The deadline grows with the machine's load."""
    try:
        return waiting.eventually(reading, what, seconds, interval=interval, ignoring=NotYet)
    except waiting.TimedOut as error:
        raise Late(guarantee, str(error)) from None
