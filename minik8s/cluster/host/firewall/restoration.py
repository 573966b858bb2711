"""Restores a running cluster's rules in the host's packet filter. :mod:`.monitor` runs it after a firewall's reload.

python -m minik8s.cluster.host.firewall.restoration $MK8S_HOME/NAME
"""

import contextlib
import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import halfclosed, network
from minik8s.cluster.state.home import Home, machine_lock
from minik8s.cluster.state.spec import Spec


def main(folder: str) -> int:
    home = Home.at(folder)
    try:
        with machine_lock():  # or this and `up` could both add a rule
            spec = Spec.load(home)
            if network.restore_filter(spec, str(home.path)):
                with contextlib.suppress(OSError):  # `up` has said so
                    halfclosed.keep(spec.bridge, spec.families)
    except (ClusterError, OSError) as error:
        print(f"cannot restore the cluster's firewall rules: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
