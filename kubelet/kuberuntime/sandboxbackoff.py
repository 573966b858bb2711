"""Limits how often a pod gets a new sandbox.

A sandbox that fails or dies changes the runtime's state, which wakes the pod's worker. Without a back-off here, the
worker would create the next one at once, for ever.
"""

from dataclasses import dataclass

from minik8s.util.backoff import Backoff
from minik8s.util.world import current_world

_BACKOFF = Backoff(0.2, cap=20.0)
#: A sandbox that lasts this long resets the back-off.
_STABLE_SECONDS = 120.0
#: So many sandboxes in a row must have died before that is worth a warning.
_DEATHS_TO_WARN = 3


@dataclass(slots=True)
class _Attempts:
    """``count`` attempts, of which ``created`` gave a sandbox. The last one ended at the monotonic time ``ended``."""

    count: int = 0
    created: int = 0
    ended: float = 0.0
    warned_at: int = 0  # the value of ``created``


class SandboxBackoff:
    """The recent attempts to create a sandbox, by pod UID."""

    def __init__(self) -> None:
        self._pods: dict[str, _Attempts] = {}

    def _recent(self, uid: str) -> _Attempts:
        attempts = self._pods.get(uid)
        is_recent = attempts is not None and current_world().monotonic() - attempts.ended < _STABLE_SECONDS
        return attempts if attempts and is_recent else _Attempts()

    def record(self, uid: str, *, created: bool) -> None:
        """Count an attempt that has just ended."""
        attempts = self._recent(uid)
        attempts.count += 1
        attempts.created += created
        attempts.ended = current_world().monotonic()
        self._pods[uid] = attempts

    def remaining(self, uid: str) -> float:
        """Return the seconds until the next attempt is due, or 0."""
        attempts = self._recent(uid)
        if not attempts.count:
            return 0.0
        return max(0.0, attempts.ended + _BACKOFF.delay(attempts.count - 1) - current_world().monotonic())

    def deaths_to_report(self, uid: str) -> int:
        """Return how many sandboxes have died in a row, once for each; or 0 while they are too few.

        Call it when the pod needs a new sandbox.
        """
        attempts = self._recent(uid)
        if attempts.created < _DEATHS_TO_WARN or attempts.warned_at == attempts.created:
            return 0
        attempts.warned_at = attempts.created
        return attempts.created

    def forget(self, uid: str) -> None:
        self._pods.pop(uid, None)
