"""Runs the process supervisor on a host that joined a cluster.

Unlike :mod:`cluster.supervisor`, it runs the ingress controller and the cloud provider only while this host holds the
gateway.
"""

import os
import sys
import time
from collections.abc import Callable

from minik8s.cluster.certs import credentials
from minik8s.cluster.host.networking import gateway
from minik8s.cluster.planning import joined
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.processes import snapshotschedule, zygote
from minik8s.cluster.processes.runner import log_line
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.supervisor import Supervisor

MODULE = "minik8s.cluster.machines.supervisor"


def planned(home: Home) -> tuple[list[Process], Callable[[], bool]]:
    """Return the processes to run on a joined host. None waits for an API server, which may be on another host."""
    spec = Spec.load(home)
    plan = joined.plan(spec, home)
    return plan.processes + (plan.on_demand if gateway.is_held(spec) else []), lambda: True


def main(argv: list[str] | None = None) -> int:
    *resume, folder = sys.argv[1:] if argv is None else argv
    home = Home.at(folder)
    spec = Spec.load(home)
    os.environ[zygote.NODE_VARIABLE] = spec.node_names[0]
    supervisor = Supervisor(home, planned, ["-P", "-m", MODULE, "--resume", folder])
    if spec.role.runs_control_plane:
        supervisor.chores[credentials.renewal_task(home, log_line)] = time.monotonic()
        supervisor.chores[snapshotschedule.Task(home)] = time.monotonic()
    return supervisor.run(bool(resume))


if __name__ == "__main__":
    sys.exit(main())
