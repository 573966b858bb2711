"""``fileKeyRef``: reads a variable from a file that an earlier container wrote into an emptyDir.

The file holds ``NAME='value'`` lines, and a value may span lines. It is untrusted: symlinks are confined to the
volume, and only a regular file of limited size is read.
"""

import os
import re
import stat

from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.cri.shim import paths

_MAX_BYTES = 1024 * 1024
#: Matches one assignment, comment or blank line. As in a shell, a space after ``=`` gives an empty value.
_STEP = re.compile(
    r"""
    [ \t]*
    (?:
        (?P<name>[^\s=\#][^\s=]*) =
        (?: '(?P<value>[^']*)' [ \t]* (?:\#[^\n]*)?  # a quoted value, and perhaps a comment
          | [ \t] [^\n]*                             # an empty value
        )
      | \#[^\n]*                                     # a comment
      |                                              # a blank line
    )
    (?:\n|\Z)
    """,
    re.VERBOSE,
)


def variable(volume: str, path: str, key: str) -> str | None:
    """Return a variable from an env file, or None if the key is missing.

    Raises ContainerFailure for a missing or invalid file, as upstream does even for an optional variable.
    """
    try:
        fd = paths.inside(volume, path)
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
    offset = 0
    while offset < len(text):
        step = _STEP.match(text, offset)
        if step is None:
            line = text.count("\n", 0, offset) + 1
            raise config_error(f"invalid environment variable format in {path!r} at line {line}: not NAME='value'")
        if step["name"] == key:
            return step["value"] or ""
        offset = step.end()
    return None
