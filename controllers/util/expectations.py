"""Expectations: creations and deletions that a controller has made and its cache does not show yet.

Between a create and its watch event the cache shows too few pods, and a controller acting on that would create them
twice. So it records what it expects and does not scale until it has observed it, or until five minutes have passed,
by when the cache has been relisted. Upstream: ``ControllerExpectations`` in ``pkg/controller``.
"""

from collections.abc import Callable, Iterable

from minik8s.util.world import current_world

TIMEOUT = 300.0


class _Expected:
    __slots__ = ("creations", "deletions", "since")

    def __init__(self, creations: int, deletions: set[str], since: float) -> None:
        self.creations = creations
        self.deletions = deletions
        self.since = since


class ControllerExpectations:
    """Pending creations and deletions by owner key.

    Creations are counted, as their names are not known in advance. Deletions are tracked by uid, as each is observed
    several times.
    """

    def __init__(self, clock: Callable[[], float] | None = None) -> None:
        self._clock = clock or current_world().monotonic
        self._expected: dict[str, _Expected] = {}

    def satisfied(self, key: str) -> bool:
        expected = self._expected.get(key)
        if expected is None:
            return True
        if expected.creations > 0 or expected.deletions:
            return self._clock() - expected.since > TIMEOUT
        return True

    def expect_creations(self, key: str, count: int) -> None:
        self._expected[key] = _Expected(count, set(), self._clock())

    def expect_deletions(self, key: str, uids: Iterable[str]) -> None:
        self._expected[key] = _Expected(0, set(uids), self._clock())

    def creation_observed(self, key: str, count: int = 1) -> None:
        """Lower the expected creations by ``count``, because they were observed or failed."""
        expected = self._expected.get(key)
        if expected is not None:
            expected.creations -= count

    def deletion_observed(self, key: str, uid: str) -> None:
        expected = self._expected.get(key)
        if expected is not None:
            expected.deletions.discard(uid)

    def forget(self, key: str) -> None:
        self._expected.pop(key, None)
