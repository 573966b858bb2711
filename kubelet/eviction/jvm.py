"""Recognizes a JVM that sizes its heap by the machine's memory, because it finds no cgroup with its limit.

It collects garbage only when that heap fills up, so it outgrows a limit within which it stays on Kubernetes.
"""

import re
from pathlib import Path

_HEAP_SIZE = re.compile(rb"(?:^|[\0\s])-(?:Xmx|XX:MaxHeapSize=|XX:MaxRAM=)[0-9]")
#: The variables that Java itself reads. Others, such as ``JAVA_OPTS``, count once a script has made them arguments.
_OPTIONS = re.compile(rb"(?:^|\0)(?:JAVA_TOOL_OPTIONS|JDK_JAVA_OPTIONS|_JAVA_OPTIONS)=([^\0]*)")


def lacks_heap_size(pid: int) -> bool:
    """Return whether a process is a JVM with no heap size in its arguments or environment; False if it is hidden."""
    process = Path(f"/proc/{pid}")
    try:
        if b"/libjvm.so" not in (process / "maps").read_bytes():
            return False
        options = [(process / "cmdline").read_bytes(), *_OPTIONS.findall((process / "environ").read_bytes())]
    except FileNotFoundError, ProcessLookupError, PermissionError:
        return False
    return not any(map(_HEAP_SIZE.search, options))
