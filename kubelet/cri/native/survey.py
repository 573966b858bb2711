"""Finds the private files among the distribution's programs, for containers that read them with the user's rights.

A user seldom has files there, but ``/usr/src/app/.env`` is one. Even with listings at hand, a search has to look at
each of some 20,000 directories, which takes several times as long as a container's start. So the user's clusters
share its result for a few minutes. Each container only checks where such a file is likely to appear: in a directory
that has files of the user, that is near the top, or that was among the last to change. Only root can add one elsewhere.

The search runs in a process of its own, so that neither a container's limits nor the kubelet's memory pay for it.
"""

import contextlib
import marshal
import os
import sys
import threading
import time
from pathlib import Path
from typing import NamedTuple

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.shim import private
from minik8s.kubelet.images import host
from minik8s.util.host import programs, statefile

_MAX_AGE_SECONDS = 300
#: Containers that start together wait for one search.
_searching = threading.Lock()


class _Result(NamedTuple):
    roots: list[str]
    made_at: float
    # What private.survey returns
    paths: list[str]
    users_directories: list[str]
    change_times: dict[str, int]


def private_paths(roots: list[str], state_directory: str) -> list[str]:
    """Return the private paths in ``roots``, other than in :func:`private.users_own`. The first call may take seconds.

    Raises RuntimeServiceError.
    """
    own = private.users_own(roots)
    others = [root for root in roots if root not in own]
    if not others:
        return []
    file = Path(host.listings_directory(state_directory), f"{private.FILE_PREFIX}survey")
    with _searching:
        result = _load_current(file, others) or _search(file, others)
    return sorted({*result.paths, *private.find_afresh(result.users_directories)})


def _load_current(file: Path, roots: list[str]) -> _Result | None:
    with contextlib.suppress(OSError, EOFError, ValueError, TypeError):
        result = _Result(*marshal.loads(file.read_bytes()))
        is_recent = result.roots == roots and 0 <= time.time() - result.made_at < _MAX_AGE_SECONDS
        if is_recent and all(os.lstat(path).st_ctime_ns == was for path, was in result.change_times.items()):
            return result
    return None


def _search(file: Path, roots: list[str]) -> _Result:
    began = time.time()
    ended = programs.run([sys.executable, "-I", "-S", private.__file__, str(file.parent), *roots], timeout=None)
    if ended.code:
        raise RuntimeServiceError(f"cannot search {', '.join(roots)} for private files: {ended.errors}")
    result = _Result(roots, began, *marshal.loads(ended.stdout))
    with contextlib.suppress(OSError):  # on a full disk, the next container searches again
        statefile.write(file, marshal.dumps(tuple(result)), durable=False)
    return result
