"""``mk8s`` sends kubectl's writes, and has its exit code and output, for every pair of flags."""

import pytest

from minik8s.cli import flags
from minik8s.cli.command import DECLARED
from minik8s.cli.registry import MODULES, load
from tests.cli.pairs import intended, lines, outcomes


@pytest.fixture(scope="module")
def recording():
    return outcomes.load()


@pytest.mark.long
@pytest.mark.parametrize("verb", sorted({command.split()[0] for command in lines.USAGES}))
def test_each_line_has_kubectls_outcome(recording, verb):
    recorded = {line: outcome for line, outcome in recording.items() if line.command.split()[0] == verb}
    assert recorded
    with outcomes.in_project():
        for line, expected in recorded.items():
            actual = outcomes.replay(line)
            for aspect, (theirs, ours) in intended.unintended(line, expected, actual).items():
                assert ours == theirs, f"{aspect} of: mk8s {line}"
            # These hold even where kubectl breaks them.
            if {"--dry-run=client", "--local=true"} & set(line.flags):
                assert not actual.writes, line
            if "--dry-run=server" in line.flags or verb == "diff":
                assert all(request.endswith("(dry run)") for request, *_ in actual.writes), line


def test_every_pair_is_recorded(recording):
    for command in lines.USAGES:
        assert not lines.missing(command, recording), f"record them: python -m tests.cli.pairs '{command}'"


def test_every_command_is_compared_or_has_a_reason():
    others = MODULES.keys() - lines.USAGES.keys()
    assert {name.split()[0] for name in others} == lines.NOT_COMPARED.keys()


def test_a_new_flag_needs_a_comparison(recording, monkeypatch):
    delete = load("delete")

    def add(flag):
        options_type = type("NewOptions", (delete.options_type,), {"new": flag})
        monkeypatch.setitem(DECLARED, "delete", delete._replace(options_type=options_type))

    add(flags.boolean("new"))
    assert {"--new=true", "--dry-run=server"} in lines.missing("delete", recording)
    add(flags.string("new"))
    with pytest.raises(LookupError, match="--new of delete"):
        lines.missing("delete", recording)
