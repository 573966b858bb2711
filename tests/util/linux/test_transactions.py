"""Long iptables input is split so that packets meet each chain either as it was or as it will be."""

import pytest

from minik8s.util.linux.transactions import split

PREFIXES = {"nat": "STAGE-"}


def restore_input(chains, *more):
    rules = [f"-A {name} {rule}" for name, rules in chains.items() for rule in rules]
    return "\n".join(["*nat", *(f":{name} - [0:0]" for name in chains), *rules, *more, "COMMIT", ""])


def apply(table, text):
    for line in text.splitlines()[1:-1]:
        verb, name, rule = (*line.split(" ", 2), "")[:3]
        if verb.startswith(":"):
            table[verb[1:]] = []
        elif verb == "-A":
            assert rule.split()[-1] in {*table, "ACCEPT"}
            table[name].append(rule)
        elif verb == "-D":
            table[name].remove(rule)
        else:
            assert not any(rule.endswith(f" {name}") for rules in table.values() for rule in rules)
            assert table.pop(name) == []


def effective(table, name):
    first = table[name][0] if table[name] else ""
    return table[first.removeprefix("-g ")] if first.startswith("-g STAGE-") else table[name]


def services(names):
    chains = {"SERVICES": [f"-d {name} -j SVC-{name}" for name in names]}
    chains |= {f"SVC-{name}": [f"-j SEP-{name}"] for name in names}
    return chains | {f"SEP-{name}": ["-j ACCEPT"] for name in names}


@pytest.mark.parametrize("limit", [2, 3, 7, 8, 9, 20])
def test_each_chain_changes_atomically_and_after_its_targets(limit):
    before = services("abcdefgh")
    after = services("efghijkl")
    stale = {name: [] for name in before if name not in after}
    text = restore_input(after | stale, "-A OUTPUT -j SERVICES", *(f"-X {name}" for name in sorted(stale)))
    table = services("abcdefgh") | {"OUTPUT": []}
    for transaction in split(text, limit, PREFIXES):
        assert 1 <= len(transaction.splitlines()) - 2 <= limit
        apply(table, transaction)
        serving = effective(table, "SERVICES")
        assert serving in (before["SERVICES"], after["SERVICES"])
        for name in (rule.split()[1] for rule in serving):
            assert (table[f"SVC-{name}"], table[f"SEP-{name}"]) == ([f"-j SEP-{name}"], ["-j ACCEPT"])
    assert table == after | {"OUTPUT": ["-j SERVICES"]}


@pytest.mark.parametrize("limit", [None, 100])
def test_input_that_fits_stays_one_transaction(limit):
    text = restore_input(services("abc"))
    assert split(text, limit, PREFIXES) == [text]
