"""Finds out whether a running cluster was started by other code than is installed now."""

from minik8s.cluster import ClusterError
from minik8s.cluster.processes import control, loadedcode
from minik8s.cluster.state.home import Home
from minik8s.util.host import installation

_TIMEOUT = 2.0


def warning(home: Home) -> str:
    """Return the cause and the remedy if it was. Return "" if not, or if no supervisor of the cluster answers."""
    try:
        if not control.supervisor_alive(home):
            return ""
        # The supervisor knows only of the modules that it has loaded itself.
        is_newer = installation.last_change() > (home.run / "supervisor.pid").stat().st_mtime
        is_stale = is_newer or loadedcode.is_outdated(control.ask_once(home, {"do": "status"}, timeout=_TIMEOUT))
    except ClusterError, OSError:
        return ""
    return loadedcode.advice(home.name) if is_stale else ""
