"""``fileKeyRef``: a variable out of a file that an earlier container has written into an emptyDir.

The file holds lines ``NAME='value'``; a value may go on over lines. The volume's writers may have put anything there: links lead
nowhere but into the volume, and only a plain file of decent size is read.
"""

import os
import re
import stat

from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.cri.shim import paths

_MAX_BYTES = 1024 * 1024
#: One variable; or what there may be between two; a blank behind ``=`` ends the value before it began, as in a shell.
_STEP = re.compile(
    r"[ \t]*(?:(?P<name>[^\s=#][^\s=]*)=(?:'(?P<value>[^']*)'[ \t]*(?:\#[^\n]*)?|(?=[ \t\n]|\Z)[^\n]*)|\#[^\n]*|)(?:\n|\Z)"
)


def variable(volume: str, path: str, key: str) -> str | None:
    """None when there is no such file, or no such variable in it. Raises ContainerFailure for a file that is no such list."""
    try:
        fd = paths.inside(volume, path)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise config_error(f"couldn't open the env file {path!r}: {error.strerror}") from None
    try:
        if not stat.S_ISREG(os.fstat(fd).st_mode):
            raise config_error(f"the env file {path!r} is not a file")
        with open(paths.by_descriptor(fd), "rb") as file:
            data = file.read(_MAX_BYTES + 1)
    finally:
        os.close(fd)
    if len(data) > _MAX_BYTES:
        raise config_error(f"the env file {path!r} is larger than {_MAX_BYTES >> 20} MiB")
    return _find(data.decode(errors="surrogateescape").replace("\r\n", "\n"), key, path)


def _find(text: str, key: str, path: str) -> str | None:
    at = 0
    while at < len(text):
        step = _STEP.match(text, at)
        if step is None:
            line = text.count("\n", 0, at) + 1
            raise config_error(f"invalid environment variable format in {path!r} at line {line}: not NAME='value'")
        if step["name"] == key:
            return step["value"] or ""
        at = step.end()
    return None
