"""Advice for a component that keeps exiting. It follows the cause that the component has recorded.

A usage error and upstream's programs record none. A flag is then blamed only if their last error names it.
"""

import re

from minik8s.cluster.operations.health import lockouts
from minik8s.cluster.providers.interface import Diagnosis
from minik8s.componentbase import exitcause

#: The errors of a machine that has run out of something. No flag is at fault, even if they name its file.
_SHORTAGES = {
    "EADDRINUSE": "another program listens on its port: stop that program",
    "EAGAIN": "it may have reached a limit on processes, which mk8s doctor tries",
    "EDQUOT": "your disk quota is used up: free some space",
    "EFBIG": "a file has reached the largest size that ulimit -f or the file system allows",
    "EMFILE": "it has reached the limit on open files (ulimit -n), or on inotify instances",
    "ENFILE": "the machine has reached its limit on open files (fs.file-max)",
    "ENOMEM": "it gets no more memory: free some, or raise ulimit -v",
    "ENOSPC": "its disk has no space or no inodes left: free some",
}
#: klog's header of a line that reports no error. A process that was killed ends with any line.
_NO_ERROR = re.compile(r"\s*[DIW]\d{4} ")


def named_flag(line: str, arguments: list[str]) -> str:
    """Return the first flag of ``arguments`` whose name or file a line of a log quotes, or an empty string."""
    words = {word.rstrip(".") for word in re.split(r"[\s'\"=:,()]+", line)}
    for argument in arguments:
        name, _, value = argument.partition("=")
        is_file_named = value.startswith("/") and value in words
        if name.startswith("--") and (name in words or is_file_named):
            return name
    return ""


def advice(provider: Diagnosis, component: str, last_line: str) -> str:
    """Return what follows from the last line of a component's log."""
    cause = exitcause.parse(last_line)
    if cause and cause.errno in _SHORTAGES:
        return _SHORTAGES[cause.errno]
    # One argument may be a whole shell command.
    flags = [
        flag for argument in provider.advice.editable_flags(component) for flag in re.split(r"\s+(?=--)", argument)
    ]
    if cause and cause.path:
        by_value = {value: name for name, _, value in (flag.partition("=") for flag in flags)}
        flag = by_value.get(cause.path, "")
    else:
        flag = "" if _NO_ERROR.match(last_line) else named_flag(last_line, flags)
    if flag:
        return f"that concerns {flag}; {provider.advice.flag_advice(component)}"
    return lockouts.unknown_cause(provider, component)
