"""Records what kube-apiserver shows for the scripts in ``api_recordings.yaml``, which the suite replays against ours.

python -m tests.comparisons.api_recordings DIR
"""

import asyncio
import re
import sys
import tempfile
from pathlib import Path

import aiohttp
import yaml

from tests.comparisons.api_player import Player
from tests.comparisons.apiserver import COMPARISON

RECORDED = Path(__file__).with_suffix(".txt")


async def play_all(session: aiohttp.ClientSession) -> str:
    """Return each script's name and the lines of its transcript that it keeps."""
    lines = []
    cases = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_text())
    for index, (name, case) in enumerate(cases.items()):
        player = Player(session, case["kind"], f"recorded-{index}")
        await player.set_up()
        for step in case["steps"]:
            await player.play(step)
        await player.tear_down()
        lines += [
            name,
            *(f"  {line}" for line in player.transcript.take().splitlines() if re.search(case["keep"], line)),
        ]
    return "\n".join(lines) + "\n"


async def _record(real: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="mk8s-cmp-") as folder:
        async with COMPARISON.targets(real, Path(folder)) as targets:
            RECORDED.write_text(await play_all(targets.real))


if __name__ == "__main__":
    asyncio.run(_record(Path(sys.argv[1]).resolve()))
