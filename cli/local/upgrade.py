"""The output of ``mk8s upgrade``."""

import signal
import sys

from minik8s.apimachinery.release import BUILD
from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.federation.local import update_hub
from minik8s.cli.local.clusterflags import ListPhasesFlags, NameOptions
from minik8s.cli.local.reporting import interrupt
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.upgrade import upgrade
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home


class UpgradeOptions(NameOptions, ListPhasesFlags):
    timeout: float = flags.custom(
        flags.read_seconds, "how long to wait for each process (default: 2m)", "2m", placeholder="DURATION"
    )


@declare_local(
    "upgrade",
    UpgradeOptions,
    "Upgrade a running cluster to this version of minik8s, one process at a time. Pods keep running and the API "
    "stays available. Run it with the new version's mk8s, or with the old one's to roll back. Run it on every "
    "machine of the cluster.",
)
def main(options: UpgradeOptions) -> int:
    """Run ``mk8s upgrade``."""
    signal.signal(signal.SIGTERM, interrupt)
    try:
        name = selection.cluster(options.name)
        upgrade(Home(name), Progress(), options.timeout, dry_run=options.dry_run)
        if options.dry_run:
            return 0
        update_hub(Home(name))
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        return 130
    print(f"cluster {name} runs {BUILD}")
    return 0
