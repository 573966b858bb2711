"""Run outages on one cluster, one after another: ``python -m tests.outages [--topology NAME] [--seed N] [--seeds N]``.

Needs root. Prints a line for each outage. If a guarantee is violated, it exits with 1 and keeps the machines' disks.
"""

import argparse
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from tests.outages.outage import LONGEST, POWER_CUT, REPLACEMENT, Blackout, Outage, draw, suffer, upgrade
from tests.outages.rack import Rack
from tests.outages.site import TOPOLOGIES, Site


def outages(site: Site, flags: argparse.Namespace) -> Iterator[tuple[str, Outage | Blackout]]:
    if flags.made_by:
        yield "after the upgrade", Outage({site.control_planes[0]: POWER_CUT}, LONGEST)
    if flags.replace_all:
        for machine in site.machines:
            yield "replacing", Outage({machine: REPLACEMENT}, 0)
    else:
        for seed in range(flags.seed, flags.seed + flags.seeds):
            yield f"seed {seed}", draw(site, seed)


def run(folder: Path, flags: argparse.Namespace) -> bool:
    held = True
    with Rack(folder, own_clocks=True) as rack:
        site = Site(rack)
        if flags.made_by:
            site.build_with(flags.made_by.absolute())
            site.settle()
            violations = upgrade(site)
            print("upgraded", *violations, sep="\n  ", flush=True)
            held = not violations
        else:
            site.build(flags.topology)
            site.settle()
        for name, outage in outages(site, flags):
            print(f"{name}: {outage}", flush=True)
            result = suffer(site, outage)
            summary = f"  {result.writes} writes"
            if isinstance(outage, Outage):
                summary += (
                    f"; longest silence: API {result.api_silence:.1f} s, application "
                    f"{result.application_silence:.1f} s; last failed request after {result.last_failure:.0f} s"
                )
            print(summary, *result.violations, sep="\n  ", flush=True)
            held = held and not result.violations
    return held


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.outages")
    start = parser.add_mutually_exclusive_group()
    start.add_argument("--topology", choices=TOPOLOGIES, default="stacked")
    start.add_argument(
        "--made-by", type=Path, metavar="MK8S", help="build it with the previous release, and upgrade it"
    )
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=5, help="how many")
    parser.add_argument("--replace-all", action="store_true", help="replace all five machines, one by one, instead")
    flags = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="outages-"))
    print(f"the machines' disks are in {folder}", flush=True)
    if not run(folder, flags):
        return 1
    shutil.rmtree(folder)
    print("every guarantee held")
    return 0


if __name__ == "__main__":
    sys.exit(main())
