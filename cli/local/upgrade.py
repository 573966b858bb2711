"""The output of ``mk8s upgrade``."""

from __future__ import annotations

import signal
import sys
from typing import TYPE_CHECKING

from minik8s.apimachinery.release import BUILD
from minik8s.cli.local.lifecycle import interrupt, update_hub
from minik8s.cli.util.arguments import parser_for
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.upgrade import upgrade
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home

if TYPE_CHECKING:
    from minik8s.cli.options.commands import UpgradeOptions


def main(argv: list[str]) -> int:
    """Run ``mk8s upgrade``."""
    options: UpgradeOptions = parser_for("upgrade").parse_args(argv)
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
