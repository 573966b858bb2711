"""Runs a static pod's command on its node and in the foreground, with the manifest hidden from the kubelet."""

import contextlib
import subprocess
import sys
from collections.abc import Iterator

from minik8s.cluster import ClusterError
from minik8s.cluster.providers.foreground import Attached
from minik8s.cluster.providers.interface import Foreground
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.componentbase import debugging
from minik8s.util.formats import reader

#: Prints a manifest, and hides it until end of input, which comes even if we are killed. A kubelet skips dot files.
_HIDE = (
    'cd /etc/kubernetes/manifests && mv "$1" ".$1.dev" || exit; '
    'cat ".$1.dev"; exec >&-; read -r _; mv -n ".$1.dev" "$1"'
)
#: Ends the component if we are killed, since the pod needs its ports.
_UNTIL_PARENT_DIES = ("setpriv", "--pdeathsig", "KILL")
_STOP_TIMEOUT = 120.0


@contextlib.contextmanager
def static_pod(
    home: Home, node: str, pod: str, running: pidfile.Record | None, debug_address: str
) -> Iterator[Foreground]:
    """``running`` is the pod's process, if any. Raises ClusterError."""
    on_node = [sys.executable, "-P", "-m", "minik8s.cli", "node", "shell", node, f"--name={home.name}", "--"]
    hide = [*on_node, "sh", "-c", _HIDE, "sh", f"{pod}.yaml"]
    with subprocess.Popen(hide, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as hider:
        assert hider.stdout
        try:
            container = reader.load(hider.stdout.read(), f"{pod}.yaml")["spec"]["containers"][0]
            command = [*container["command"], *container.get("args", ())]
        except reader.ReadError, LookupError, TypeError:
            raise ClusterError(f"{node} has no valid manifest {pod}.yaml; does it run in another terminal?") from None
        variables = [f"{each['name']}={each.get('value', '')}" for each in container.get("env", ())]
        variables += ["PYTHONUNBUFFERED=1", f"{debugging.ADDRESS_VARIABLE}={debug_address}"]
        if running and pidfile.await_exit({pod: running}, _STOP_TIMEOUT):
            raise ClusterError(f"the kubelet of {node} does not stop {pod}; see: mk8s status")
        attach = [*on_node, *_UNTIL_PARENT_DIES, "env", *variables, *command]
        with contextlib.closing(Attached(command, attach)) as attached:
            yield attached
