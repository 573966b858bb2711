"""The flags and output of ``mk8s upgrade``."""

from __future__ import annotations

import signal
import sys
from typing import TYPE_CHECKING

from minik8s.apimachinery.release import BUILD
from minik8s.cli.local.lifecycle import interrupt, parser_of, seconds, update_hub
from minik8s.cluster import ClusterError
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home

if TYPE_CHECKING:
    from minik8s.cli.options.local import UpgradeOptions


def main(argv: list[str]) -> int:
    """Run ``mk8s upgrade``."""
    description = (
        "Upgrade a running cluster to this version of minik8s, one process at a time. Pods keep running and the API "
        "stays available. Run it with the new version's mk8s, or with the old one's to roll back. Run it on every "
        "machine of the cluster."
    )
    parser = parser_of("upgrade", description)
    parser.add_argument(
        "--timeout",
        type=seconds,
        default=120.0,
        metavar="DURATION",
        help="how long to wait for each process (default: 2m)",
    )
    options: UpgradeOptions = parser.parse_args(argv)
    signal.signal(signal.SIGTERM, interrupt)
    from minik8s.cluster.operations.upgrade import upgrade

    try:
        name = selection.cluster(options.name)
        upgrade(Home(name), Progress(), options.timeout)
        update_hub(Home(name))
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print(
            "interrupted: the cluster is running processes of both versions; run mk8s upgrade again to finish",
            file=sys.stderr,
        )
        return 130
    print(f"cluster {name} runs {BUILD}")
    return 0
