"""Applies a changed spec to a running host, and reaches the API from a stopped one or cleans up after it."""

import contextlib
import socket
import subprocess
import sys
from collections.abc import Iterator

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials, remote_access
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.joined import plan
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import API_BALANCER
from minik8s.util import wait
from minik8s.util.host import programs


def write_credentials(spec: Spec, home: Home) -> None:
    """On any control plane, issue the certificates that ``spec`` needs, and write its kubeconfigs."""
    if spec.role.runs_control_plane:
        credentials.write(spec, home, full_plan(spec, home))
        remote_access.kubeconfig(home, spec)


def reload(spec: Spec, home: Home) -> None:
    """Save a running host's spec, issue the certificates that it needs, and restart the processes that it changes."""
    write_credentials(spec, home)
    spec.save(home)
    control.ask_once(home, {"do": "reload"})


@contextlib.contextmanager
def api_reachable(spec: Spec, home: Home) -> Iterator[None]:
    """Run a stopped host's API load balancer during the block, since its kubeconfigs lead there."""
    if API_BALANCER not in spec.ports or _accepts(spec.port(API_BALANCER)):
        yield
        return
    [balancer] = [process for process in plan(spec, home).processes if process.name == API_BALANCER]
    command = [sys.executable, "-P", "-m", balancer.module, *balancer.flags]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL, env=control.environment()) as child:
        try:
            wait.until(lambda: child.poll() is not None or _accepts(spec.port(API_BALANCER)), None)
            yield
        finally:
            child.kill()


def _accepts(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def clean_up(spec: Spec, home: Home) -> list[str]:
    """Remove the rules, routes and links that the stopped processes left in the host's network. Return any errors."""
    from minik8s.cluster.machines import routing  # noqa: PLC0415

    [proxy] = [process for process in plan(spec, home).processes if process.module == "minik8s.proxy"]
    command = [sys.executable, "-P", "-m", proxy.module, *proxy.flags, "--cleanup"]
    cleanup = programs.run(command, env=control.environment())
    problems = [f"the proxy's rules: {cleanup.errors}"] if cleanup.code else []
    try:
        routing.remove(spec, joined=True)
    except ClusterError as error:
        problems.append(str(error))
    return problems
