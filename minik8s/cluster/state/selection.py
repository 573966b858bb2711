"""Selects the cluster for a command that names none: ``default`` if it exists, else the only one.

Running clusters take precedence over stopped ones. Every command imports this module, so it imports little.
"""

import os

from minik8s.cluster import ClusterError

DEFAULT = "default"


def cluster(named: str | None, flag: str = "--name", *, also_stopped: bool = False) -> str:
    """Return the name of the cluster to act on; ``default`` if none exists. Raises ClusterError, listing the choices,
    if it is ambiguous.

    With ``also_stopped``, running clusters get no precedence; commands that delete data use that.
    """
    if named is not None:
        return named
    folder = os.path.abspath(os.path.expanduser(os.environ.get("MK8S_HOME") or "~/.mk8s"))
    try:
        names = sorted(name for name in os.listdir(folder) if os.path.exists(f"{folder}/{name}/cluster.json"))
    except OSError:
        names = []
    if len(names) > 1 and not also_stopped:
        names = [name for name in names if _is_running(f"{folder}/{name}")] or names
    if DEFAULT in names or not names:
        return DEFAULT
    if len(names) == 1:
        return names[0]
    choices = "".join(f"\n  {flag} {name}" for name in names)
    raise ClusterError(f"there are several clusters; say which one you mean:{choices}")


def _is_running(folder: str) -> bool:
    from pathlib import Path

    from minik8s.cluster.state import pidfile

    record = pidfile.load(Path(folder, "run", "supervisor.pid"))
    return record is not None and record.alive
