"""The program with which the supervisor renews a cluster's certificates. Its argument is the cluster's directory."""

import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import remote_access
from minik8s.cluster.certs.credentials import AUTHORITIES, write
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.providers.registry import provider_for
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def main(folder: str) -> int:
    home = Home.at(folder)
    spec = Spec.load(home)
    if missing := [f"{name}.key" for name in AUTHORITIES if not (home.pki / f"{name}.key").exists()]:
        print(f"certificates are not renewed: {', '.join(missing)} is not in {home.pki}")
        return 1
    if renewed := write(spec, home, full_plan(spec, home)):
        remote_access.kubeconfig(home, spec)
        provider_for(home, spec).distribute_credentials()
        print(f"renewed {', '.join(renewed)}")
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1]))
    except (ClusterError, OSError) as error:
        sys.exit(f"certificates are not renewed: {disk.explain(error)}")
