"""What each test file costs: tests/times.txt.

``python -m tests.times RECORDING...`` renews the rows of the files in recordings of ``--record-times``. A file's row
is the sum of its recorded tests, so give it the recordings of all the shards that run that file.
"""

import json
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

TABLE = Path(__file__).with_suffix(".txt")
_HEADING = """\
# CPU seconds and duration of each test file that takes a second of either, fixtures included. The workers start the
# slowest first. tests/times.py renews this table.
"""


class Cost(NamedTuple):
    cpu: float
    wall: float


def read() -> dict[str, Cost]:
    rows = (line.split() for line in TABLE.read_text().splitlines() if not line.startswith("#"))
    return {file: Cost(float(cpu), float(wall)) for cpu, wall, file in rows}


def by_file(recorded: Iterable[str]) -> dict[str, Cost]:
    """Sum the lines of recordings. Of a test that was recorded twice, the last line counts."""
    tests = {row["test"]: Cost(row["cpu"], row["wall"]) for row in map(json.loads, recorded)}
    files: dict[str, Cost] = {}
    for name, cost in tests.items():
        file = name.partition("::")[0]
        before = files.get(file, Cost(0, 0))
        files[file] = Cost(before.cpu + cost.cpu, before.wall + cost.wall)
    return files


def write(costs: dict[str, Cost]) -> None:
    kept = {file: cost for file, cost in costs.items() if max(cost) >= 1 and (TABLE.parent.parent / file).exists()}
    TABLE.write_text(
        _HEADING + "".join(f"{cpu:6.1f} {wall:6.0f} {file}\n" for file, (cpu, wall) in sorted(kept.items()))
    )


if __name__ == "__main__":
    write(read() | by_file(line for name in sys.argv[1:] for line in Path(name).read_text().splitlines()))
