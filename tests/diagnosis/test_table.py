"""Every rule fires on its case and not on the near miss."""

import pytest

from minik8s.diagnosis import ranking
from minik8s.diagnosis.rules.table import RULES, Role, observe
from tests.diagnosis.cases import CASES, Options
from tests.diagnosis.memory import ask, flat


@pytest.fixture
def run(monkeypatch):
    """Return a function from a cluster to the answer's text, and to what each rule observed."""

    def run(cluster):
        observed = []
        monkeypatch.setattr(ranking, "observe", lambda vertex: observed.extend(made := observe(vertex)) or made)
        parts = flat(cluster)
        options = next((each.options for each in parts if isinstance(each, Options)), {})
        return ask(parts, **options).text(), {each.rule.name: each.finding for each in observed}

    return run


def test_every_rule_has_a_case():
    assert CASES.keys() == RULES.keys()


@pytest.mark.parametrize("name", CASES)
def test_a_rule_fires_and_says_what_to_do(run, name):
    build, broken, _, words = CASES[name]
    text, findings = run(build(broken))
    assert name in findings, text
    assert words in text
    assert findings[name].message
    assert RULES[name].role is Role.NOTE or findings[name].reason
    assert bool(findings[name].advice) == bool(RULES[name].advice)
    assert "hunter" not in text


@pytest.mark.parametrize("name", CASES)
def test_a_near_miss_does_not_fire_it(run, name):
    build, _, near_miss, _ = CASES[name]
    text, findings = run(build(near_miss))
    assert name not in findings, text


def test_every_rule_says_when_it_applies():
    assert [name for name, rule in RULES.items() if not rule.function.__doc__] == []
