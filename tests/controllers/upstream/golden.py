"""Reads and writes ``golden/NAME.txt``: ``=== scenario``, then ``--- step`` and what changed since the step before."""

import difflib
import re
from pathlib import Path

from tests.controllers.upstream import snapshot
from tests.controllers.upstream.differences import EVERYWHERE
from tests.controllers.upstream.scenario import Difference, Scenario, all_scenarios
from tests.controllers.upstream.snapshot import State

FOLDER = Path(__file__).parent / "golden"
_HEADER = (
    "# Recorded from Kubernetes 1.34 by tests.controllers.upstream.record. Each step lists what changed. Do not edit.\n"
)

#: The state after each step, by the step's title.
Steps = dict[str, State]


def _sections(text: str, mark: str) -> dict[str, str]:
    _, *parts = re.split(rf"^{mark} (.*)\n", text, flags=re.M)
    return dict(zip(parts[::2], parts[1::2], strict=True))


def sections(file: str) -> dict[str, str]:
    """The text of each scenario in a golden file."""
    path = FOLDER / f"{file}.txt"
    return _sections(path.read_text(), "===") if path.exists() else {}


def read(scenario: Scenario) -> Steps:
    steps: Steps = {}
    state: State = {}
    for title, text in _sections(sections(scenario.file).get(scenario.name, ""), "---").items():
        state = steps[title] = {heading: found for heading, found in (state | snapshot.parse(text)).items() if found}
    return steps


def write(scenario: Scenario, steps: Steps) -> None:
    """Replace one scenario in its file, and drop those that no longer exist."""
    text, before = "", {}
    for title, state in steps.items():
        changed = {key: state.get(key, []) for key in state.keys() | before.keys() if state.get(key) != before.get(key)}
        text += f"\n--- {title}\n{snapshot.render(changed)}"
        before = state
    texts = sections(scenario.file) | {scenario.name: text}
    names = [other.name for other in all_scenarios() if other.file == scenario.file and other.name in texts]
    body = "".join(f"\n=== {name}\n{texts[name].rstrip()}\n" for name in names)
    (FOLDER / f"{scenario.file}.txt").write_text(_HEADER + body)


def expected(scenario: Scenario, used: set[Difference] | None = None) -> Steps:
    """The recorded steps with the intended differences applied; adds those that changed something to ``used``."""
    steps = {}
    for title, state in read(scenario).items():
        text = snapshot.render(state)
        for row in (*EVERYWHERE, *scenario.differences):
            if re.search(row.step, title):
                text, count = re.subn(row.then, row.now, text, flags=re.M)
                if count and used is not None:
                    used.add(row)
        steps[title] = snapshot.parse(text)
    return steps


def diff(wanted: State, got: State) -> list[str]:
    """For each heading that differs, its differing lines: ``-`` is expected, ``+`` is what there is."""
    blocks = []
    for heading in sorted(wanted.keys() | got.keys()):
        if wanted.get(heading) != got.get(heading):
            a, b = (snapshot.render({heading: s[heading]} if heading in s else {}).splitlines() for s in (wanted, got))
            lines = [line for line in difflib.ndiff(a, b) if line[0] in "+-" or (line[0] == " " and line[2] != " ")]
            blocks.append("\n".join(lines))
    return blocks
