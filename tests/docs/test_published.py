"""``benchmarks.publish`` writes each table between its own markers, and its documented setup suffices."""

import os
import re

import pytest

from benchmarks import api, tables
from benchmarks.published import BENCHMARKS, PAGE, README
from minik8s.checkout import ROOT
from tests.runner.prerequisites import SUITE

FIRST = "<!-- measured: a -->\nold\n<!-- end: a -->\n"
SECOND = "<!-- measured: ab -->\n<!-- end: ab -->\n"


def test_only_the_named_block_is_replaced():
    renewed = tables.replace_block(f"before\n{FIRST}between\n{SECOND}after\n", "a", r"| \1 |")
    assert renewed == f"before\n<!-- measured: a -->\n\n| \\1 |\n\n<!-- end: a -->\nbetween\n{SECOND}after\n"
    assert tables.replace_block(renewed, "a", r"| \1 |") == renewed
    assert tables.replace_block(SECOND, "ab", "new") == "<!-- measured: ab -->\n\nnew\n\n<!-- end: ab -->\n"


@pytest.mark.parametrize(
    "page",
    [SECOND, FIRST * 2, "<!-- measured: a -->\nprose\n", f"<!-- measured: a -->\n{SECOND}<!-- end: a -->\n"],
    ids=["missing", "twice", "unclosed", "around another"],
)
def test_a_page_with_wrong_markers_is_refused(page):
    with pytest.raises(ValueError, match="<!-- end: a --> once"):
        tables.replace_block(page, "a", "new")


def test_a_table_has_medians_and_the_ratios_of_peers():
    samples = {
        "get": {"ours": [9, 2, 1], "user": [0.004], "peer": [3000]},
        "put": {"ours": [2], "user": [3], "peer": [1]},
    }
    assert tables.table(samples, peers=["peer"]).splitlines() == [
        "|  | ours | user | peer |",
        "| --- | --- | --- | --- |",
        "| get | 2.00 | 0.004 | 3,000 (1500.0×) |",
        "| put | 2.00 | 3.00 | 1.00 (0.50×) |",
    ]


def test_rates_and_costs_get_a_table_each():
    rows = ("put, calls/s", "start, s", "upload (Gbit/s)", "pods started a second")
    less, more = tables.tables_by_direction({row: {"ours": [1]} for row in rows}).split("More is better:")
    assert less.startswith("Less is better:")
    assert [row in more for row in rows] == [row not in less for row in rows] == [True, False, True, True]


def test_a_table_with_an_empty_cell_is_refused():
    with pytest.raises(ValueError, match="'get' has no figure for 'peer'"):
        tables.table({"get": {"ours": [1]}, "put": {"ours": [1], "peer": [2]}})


@pytest.mark.parametrize("page", [PAGE, README])
def test_the_page_has_exactly_the_markers_that_the_command_writes(page):
    text = (ROOT / page).read_text()
    written = sorted(name for name, benchmark in BENCHMARKS.items() if page in benchmark.pages)
    assert sorted(tables.blocks(text)) == written
    assert len(re.findall("<!-- (?:measured|end):", text)) == 2 * len(written)


def test_the_documented_steps_install_what_the_benchmarks_need():
    needed = {program for benchmark in BENCHMARKS.values() for program in benchmark.programs}
    missing = needed - {*SUITE, "newgidmap", "python3", "tar"}
    packages = {"kubernetes-server" if name.startswith("kube") else {"pasta": "passt"}[name] for name in missing}
    steps = (ROOT / PAGE).read_text().partition("## Renewing the tables")[2].split("```")[1]
    assert {*packages, "libssl-dev", "go"} <= set(steps.split())


def test_the_go_client_builds_without_a_c_compiler(tmp_path, monkeypatch):
    go = tmp_path / "go"
    go.write_text('#!/bin/sh\n[ "$1" != build ] || { [ "$CGO_ENABLED" = 0 ] && : >"$3"; }\n')
    go.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("CGO_ENABLED", "1")
    assert api.build_client(tmp_path).exists()
