"""Replays every transcript with each kubectl version that it names."""

import difflib
import re
from collections.abc import Iterator

import pytest

from tests import kubectls
from tests.apiserver.kubectl_matrix.stage import Stage
from tests.apiserver.kubectl_matrix.transcript import VERSIONS, Transcript, mask, read_all, show

pytestmark = pytest.mark.binary("kubectl")
#: For the versions that this machine has. Versions share nothing: each may have a worker.
PLAYS = [
    pytest.param(
        version,
        transcript,
        id=f"{version}-{transcript.name}",
        marks=[pytest.mark.xdist_group(f"kubectl-{version}"), *kubectls.marks(version)],
    )
    for version in VERSIONS
    for transcript in read_all()
    if version in transcript.versions
]


@pytest.fixture(scope="module")
def stages(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Stage]]:
    """Hold the running clusters, one for each kubectl version."""
    running: dict[str, Stage] = {}
    yield running
    for stage in running.values():
        stage.stop()


@pytest.fixture
def stage(version: str, stages: dict[str, Stage], tmp_path_factory: pytest.TempPathFactory) -> Stage:
    if version not in stages:
        for done in list(stages):
            stages.pop(done).stop()  # the cases are sorted by version, so this stage is no longer needed
        stages[version] = Stage(tmp_path_factory.mktemp("matrix") / version, version)
        stages[version].start()
    return stages[version]


@pytest.mark.parametrize(("version", "transcript"), PLAYS)
def test_kubectl_output_matches_the_transcript(stage: Stage, transcript: Transcript) -> None:
    written, printed = show(transcript.for_version(stage.version)), show(stage.play(transcript))
    lines = difflib.unified_diff(written.splitlines(), printed.splitlines(), "written", "printed", n=8, lineterm="")
    assert printed == written, "\n".join(lines)


def test_ages_names_and_addresses_are_masked_and_nothing_else() -> None:
    before = """\
NAME            READY   STATUS    RESTARTS       AGE    IP            NODE
web-6d4-x2x4b   1/1     Running   2 (5m ago)     2m5s   10.200.0.12   n1
b                       Pending   0              3s     <none>        none
"""
    after = """\
NAME            READY   STATUS    RESTARTS        AGE     IP       NODE
web-6d4-<any>   1/1     Running   2 (<age> ago)   <age>   <ip>     n1
b                       Pending   0               <age>   <none>   none"""
    assert mask(before) == after
    assert mask("replicas: 3\nimage: nginx:1.25\n") == "replicas: 3\nimage: nginx:1.25"


def test_ages_are_masked_where_a_line_break_in_a_cell_moved_the_columns() -> None:
    before = """\
LAST SEEN   TYPE      MESSAGE
2y325d      Warning   Too loud
by far
2y325d (x3 over 2y325d)   Normal   Said hello
"""
    after = """\
LAST SEEN   TYPE      MESSAGE
<age>       Warning   Too loud
by far
<age>       Normal    Said hello"""
    assert mask(before) == after


def test_transcripts_hold_no_ages_and_no_dates() -> None:
    calendar = re.compile(r"\b\d+y\d*d?\b|\b\d+d(?:\d+h)?\b|\b(?:19|20)\d\d\b|\b\d\d:\d\d:\d\d\b")
    printed = [(t.name, c.line, calendar.findall(c.output)) for t in read_all() for c in t.commands]
    assert not [found for found in printed if found[2]]
