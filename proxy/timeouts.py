"""Sets the conntrack timeouts of idle TCP connections.

An expired connection is no longer translated. The kernel's default for CLOSE_WAIT is one minute, so a client that
half-closes after its request would lose any slower response.
"""

import logging
from pathlib import Path

_SETTINGS = Path("/proc/sys/net/netfilter")

log = logging.getLogger(__name__)


def put(established: float, close_wait: float) -> None:
    """Set this network namespace's conntrack TCP timeouts, in seconds; 0 keeps the kernel's value."""
    for state, seconds in (("established", established), ("close_wait", close_wait)):
        setting = _SETTINGS / f"nf_conntrack_tcp_timeout_{state}"
        wanted = str(int(seconds))
        try:
            if seconds and setting.read_text().strip() != wanted:
                setting.write_text(wanted)
        except OSError as error:
            log.warning("cannot set %s to %s: %s", setting.name, wanted, error.strerror)
