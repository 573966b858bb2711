"""``mk8s clusters``: lists the clusters on this machine."""

import sys

import orjson

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.flags import Options
from minik8s.cli.util.terminal import columns
from minik8s.cluster.operations.health.overview import summaries
from minik8s.cluster.state.home import root
from minik8s.util.formats.sizes import megabytes


class ClustersOptions(Options):
    output: str | None = flags.choice(("json",), "machine-readable output format", short="o")


@declare_local(
    "clusters",
    ClustersOptions,
    "List your clusters on this machine, with their state, their release of minik8s and their size on disk. "
    "Those of root need sudo.",
)
def clusters(options: ClustersOptions) -> int:
    """Run ``mk8s clusters``."""
    found = summaries()
    if options.output == "json":
        print(orjson.dumps(found, option=orjson.OPT_INDENT_2).decode())
    elif found:
        rows = [["NAME", "STATE", "RELEASE", "SIZE"]]
        for each in found:
            size = "-" if each.size is None else megabytes(each.size)
            rows.append([each.name, each.state, ",".join(each.releases) or "-", size])
        columns(rows, trim=True)
    else:
        print(f"there is no cluster in {root()}; make one with: mk8s up", file=sys.stderr)
    problems = [f"cluster {each.name}: {each.problem}" for each in found if each.problem]
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0
