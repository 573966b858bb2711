"""The flags and output of ``mk8s upgrade``."""

import signal
import sys

from minik8s.apimachinery.release import BUILD
from minik8s.cli.local.lifecycle import interrupt, parser_of, seconds
from minik8s.cluster import ClusterError, selection
from minik8s.cluster.home import Home
from minik8s.cluster.lifecycle.progress import Progress


def main(argv: list[str]) -> int:
    about = (
        "Have this version of minik8s take over a running cluster, one process after the other: its pods run on, its API answers. "
        "Type it with the new version's mk8s; with the old one's to go back. Other machines of the cluster each need it, too."
    )
    parser = parser_of("upgrade", about)
    parser.add_argument(
        "--timeout", type=seconds, default=120.0, metavar="DURATION", help="longest wait for one process (default: 2m)"
    )
    options = parser.parse_args(argv)
    signal.signal(signal.SIGTERM, interrupt)
    from minik8s.cluster.lifecycle.upgrade import upgrade

    try:
        name = selection.cluster(options.name)
        upgrade(Home(name), Progress(), options.timeout)
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print(
            "interrupted: the cluster runs on, with processes of both versions; mk8s upgrade finishes it",
            file=sys.stderr,
        )
        return 130
    print(f"cluster {name} runs {BUILD}")
    return 0
