"""Runs tests at another date, time or time zone, with Debian's ``faketime``.

    python -m tests.anyday '2028-02-29 23:59:50' tests/cli tests/apiserver/test_lists.py
    TZ=Asia/Tokyo python -m tests.anyday '2027-03-31 12:00' -m 'not binary and not docker'

Only programs that read the clock through the C library are affected. Go programs are not, so leave out tests that
use them.
"""

import os
import sys
from pathlib import Path

#: faketime misreads the monotonic deadline of Python's ``time.sleep``; the ``sitecustomize`` here works around that.
_PYTHON = Path(__file__).parent / "python"


def command(moment: str, *arguments: str) -> list[str]:
    """Return the command that runs pytest with ``arguments`` and a clock starting at the local time ``moment``."""
    pytest = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", *arguments]
    return ["faketime", "-m", "--exclude-monotonic", moment, *pytest]


def environment(zone: str = "") -> dict[str, str]:
    paths = filter(None, (str(_PYTHON), os.environ.get("PYTHONPATH")))
    return {**os.environ, "PYTHONPATH": os.pathsep.join(paths), **({"TZ": zone} if zone else {})}
