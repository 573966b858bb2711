"""Runs the process supervisor on a host that joined a cluster.

Unlike :mod:`cluster.supervisor`, it never starts the ingress controller or the cloud provider on demand.
"""

import sys
from collections.abc import Callable

from minik8s.cluster.planning import joined
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.processes.ondemand import api_ready
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.supervisor import Supervisor

MODULE = "minik8s.cluster.machines.supervisor"


def planned(home: Home) -> tuple[list[Process], Callable[[], bool]]:
    """Return the processes to run on a joined host, and a function that says whether its API server is ready.

    On a worker, which has no API server, that function always returns True.
    """
    spec = Spec.load(home)
    port = spec.port("apiserver-0") if joined.is_control_plane(spec) else 0
    return joined.plan(spec, home).processes, lambda: not port or api_ready(home, port)


def main(argv: list[str] | None = None) -> int:
    *resume, folder = sys.argv[1:] if argv is None else argv
    return Supervisor(Home.at(folder), planned, ["-P", "-m", MODULE, "--resume", folder]).run(bool(resume))


if __name__ == "__main__":
    sys.exit(main())
