"""The parts of the model that need no cluster."""

import pytest

from tests.lives import advice, application, sandbox, scripts
from tests.lives.scripts import Life


def test_the_text_of_a_life_repeats_it():
    for seed in range(200):
        life = scripts.from_seed(seed)
        assert Life.parse(str(life)) == life == scripts.from_seed(seed)
        assert all(Life.parse(str(simpler)) == simpler for simpler in life.simpler())


def test_the_covering_lives_have_every_pair_that_is_missing():
    missing = {pair for pair in scripts.PAIRS if pair[1].startswith(("backup", "join", "create"))}

    lives = scripts.covering(missing)

    covered = [scripts.pairs_of(life.features, ["create", *(step.operation for step in life.steps)]) for life in lives]
    assert missing.difference(*covered) == set()
    assert [Life.parse(str(life)) for life in lives] == lives
    assert len(lives) < 15


@pytest.mark.parametrize(
    ("message", "command"),
    [
        ("error: x failed\nto finish, repeat the command: mk8s rotate-ca --name shop", "rotate-ca --name shop"),
        ("keep it with mk8s up --name shop, or repeat it: mk8s backup restore a.tgz", "backup restore a.tgz"),
        ("the network link of node-1 is gone: mk8s up creates it again", "up"),
        ("not running; start it with: /srv/clone/mk8s up --name shop", "up --name shop"),
        ("the store does not answer; see: mk8s status --name shop", None),
        ("To lose it: mk8s node remove node-1 --force", None),
        ("to keep one member's: mk8s store repair --from MEMBER", None),
        ("cannot write /home/ann/.mk8s up to now", None),
    ],
)
def test_the_remedy_in_a_message(message, command):
    remedy = advice.remedy(message)
    assert (remedy and remedy.arguments) == command


@pytest.mark.parametrize(("ledger", "is_whole"), [([4, 4], True), ([5, 4], True), ([4, 5], False), ([6, 4], False)])
def test_a_ledger_is_whole_only_if_it_once_existed(ledger, is_whole):
    assert application.is_whole(ledger) == is_whole


@pytest.mark.parametrize(
    ("is_certain", "second", "verdict"),
    [(True, "passed", "failed"), (False, "passed", "unconfirmed"), (False, "failed", "failed")],
)
def test_a_missed_deadline_counts_only_if_it_repeats(monkeypatch, tmp_path, is_certain, second, verdict):
    results = iter([sandbox.Result("", "failed", is_certain=is_certain), sandbox.Result("", second)])
    monkeypatch.setattr(sandbox, "play", lambda *_: next(results))

    assert sandbox.judge(None, tmp_path).outcome == verdict
