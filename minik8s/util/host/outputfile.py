"""Writes a large file into a folder of the user's, where nothing of ours would later clean up."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from minik8s.util.host import statefile

#: Its input ends when our process does, in whatever way.
_REMOVE_AT_END = 'read -r _; rm -f -- "$1"'


@contextlib.contextmanager
def writing(path: Path) -> Iterator[BinaryIO]:
    """Do as :func:`statefile.writing`, but have a shell remove the partial file if this process is killed."""
    command = ["sh", "-c", _REMOVE_AT_END, "sh", str(statefile.partial_path(path))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True), statefile.writing(path) as file:
        yield file
