"""The cause of a component's exit, as fields at the end of its last log line, in klog's ``key=value`` form.

The log is the one thing that a supervisor, a static pod and a Docker container all keep of a process that has ended.
"""

import errno
import re
from typing import NamedTuple
from urllib.parse import quote, unquote


class ExitCause(NamedTuple):
    """The name of a system error, such as ``ENOENT``, and the file that it concerns, if any."""

    errno: str
    path: str


def describe(error: BaseException) -> str:
    """Return an error's message, with the fields of the system error that it is, or was raised from."""
    cause: BaseException | None = error
    while cause is not None:
        # The numbers of ssl's and socket's own errors are not the system's.
        if isinstance(cause, OSError) and type(cause).__module__ == "builtins" and cause.errno:
            path = f" path={quote(str(cause.filename), errors='replace')}" if cause.filename else ""
            return f"{error} errno={errno.errorcode.get(cause.errno, cause.errno)}{path}"
        cause = cause.__cause__ or cause.__context__
    return str(error)


def parse(line: str) -> ExitCause | None:
    fields = re.search(r" errno=(E\w+)(?: path=(\S+))?$", line)
    return ExitCause(fields[1], unquote(fields[2] or "")) if fields else None
