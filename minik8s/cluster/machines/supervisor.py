"""The supervisor's entry point on a joined host, which has no on-demand processes."""

import sys
from collections.abc import Callable

from minik8s.cluster.home import Home
from minik8s.cluster.machines import joined
from minik8s.cluster.parts import Process
from minik8s.cluster.processes.ondemand import api_ready
from minik8s.cluster.spec import Spec
from minik8s.cluster.supervisor import Supervisor

MODULE = "minik8s.cluster.machines.supervisor"


def planned(home: Home) -> tuple[list[Process], Callable[[], bool]]:
    """Return a joined host's processes and its API readiness check, which always passes on a worker."""
    spec = Spec.load(home)
    port = spec.port("apiserver-0") if joined.is_control_plane(spec) else 0
    return joined.plan(spec, home).processes, lambda: not port or api_ready(home, port)


def main(argv: list[str] | None = None) -> int:
    *resume, folder = sys.argv[1:] if argv is None else argv
    return Supervisor(Home.at(folder), planned, ["-P", "-m", MODULE, "--resume", folder]).run(bool(resume))


if __name__ == "__main__":
    sys.exit(main())
