"""The log of a retry loop: what fails, at which address and why, without a line for every attempt."""

import logging
import math

from minik8s.util.errors import error_text
from minik8s.util.world import current_world

#: Seconds of failures after which they are a warning. Shorter outages are part of every start and upgrade.
GRACE = 5.0
#: Seconds between warnings about the same error.
INTERVAL = 30.0
#: Seconds without a failure after which the next one begins a new outage.
_RECOVERED_AFTER = 60.0


class RetryLog:
    """Logs the failures of one loop that calls the server at ``address``.

    The first failure of an outage is logged at once. If failures go on for :data:`GRACE` seconds they become a warning,
    which is repeated every :data:`INTERVAL` seconds, or after :data:`GRACE` if the error has changed.
    """

    __slots__ = ("_address", "_began_at", "_failed_at", "_failures", "_log", "_logged_at", "_warning")

    def __init__(self, log: logging.Logger, address: str = "") -> None:
        self._log = log
        self._address = address
        self._failures = 0
        self._began_at = 0.0
        self._failed_at = -math.inf
        self._logged_at = 0.0
        self._warning = ""

    def failed(self, action: str, error: BaseException, first_level: int = logging.INFO) -> None:
        """Record a failed attempt. Pass ``first_level=DEBUG`` where a normal start has failures."""
        now = current_world().monotonic()
        is_new_outage = now - self._failed_at > _RECOVERED_AFTER
        self._failed_at = now
        cause = error_text(error)
        subject = f"{action} ({self._address})" if self._address else action
        # The stack level keeps each loop a call site of its own for logs.RateLimitFilter.
        if is_new_outage:
            self._failures = 1
            self._began_at = now
            self._logged_at = now
            self._warning = ""
            self._log.log(first_level, "%s: %s; retrying", subject, cause, stacklevel=2)
            return
        self._failures += 1
        if now - self._logged_at >= (INTERVAL if cause == self._warning else GRACE):
            self._logged_at = now
            self._warning = cause
            history = f"{self._failures} failures in {now - self._began_at:.0f} s"
            self._log.warning("%s: %s; retrying after %s", subject, cause, history, stacklevel=2)
