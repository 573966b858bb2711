"""Which cluster is meant where none is named: ``default`` if there is one, else the only one.

Those that run go before those that do not. Imports little: every command asks.
"""

import os

from minik8s.cluster import ClusterError

DEFAULT = "default"


def cluster(named: str | None, flag: str = "--name", *, also_stopped: bool = False) -> str:
    """Its name; ``default`` when there is no cluster at all. ClusterError with what to type when several are as likely.

    ``also_stopped``: one that is down is as likely as one that runs (for what removes data).
    """
    if named is not None:
        return named
    folder = os.path.abspath(os.path.expanduser(os.environ.get("MK8S_HOME") or "~/.mk8s"))
    try:
        found = sorted(name for name in os.listdir(folder) if os.path.exists(f"{folder}/{name}/cluster.json"))
    except OSError:
        found = []
    if len(found) > 1 and not also_stopped:
        found = [name for name in found if _runs(f"{folder}/{name}")] or found
    if DEFAULT in found or not found:
        return DEFAULT
    if len(found) == 1:
        return found[0]
    choices = "".join(f"\n  {flag} {name}" for name in found)
    raise ClusterError(f"there are several clusters; say which one you mean:{choices}")


def _runs(folder: str) -> bool:
    from pathlib import Path

    from minik8s.cluster.processes import pidfile

    record = pidfile.load(Path(folder, "run", "supervisor.pid"))
    return record is not None and record.alive
