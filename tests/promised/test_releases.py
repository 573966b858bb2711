"""What an earlier release's manual, help, examples and course show still exists, and takes the same arguments.

Each ``VERSION.json`` was written by ``record.py`` on that release. Remove an entry only together with an upgrade step
in the changelog.
"""

import json
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.promised import commands, names, programs


@pytest.fixture(scope="module", params=sorted(Path(__file__).parent.glob("*.json")), ids=lambda path: path.stem)
def promised(request):
    return json.loads(request.param.read_text())


def test_python_names_take_the_same_arguments(promised):
    problems = []
    for name, shape in promised["names"].items():
        try:
            problems += [f"{name} {problem}" for problem in names.differences(shape, names.shape(name))]
        except (AttributeError, ImportError) as error:
            problems.append(f"{name} is gone: {error}")
    assert problems == []


@pytest.mark.parametrize(
    ("today", "fits"),
    [
        ("def a b=1 d=2 * c=None e=3", True),
        ("def a=0 b=1 c=None", True),
        ("def b=1 a=0 * c=None", False),
        ("def a b=2 * c=None", False),
        ("def a * b=1 c=None", False),
        ("def a b=1 * c=None d", False),
        ("def a b=1", False),
        ("async a b=1 * c=None", False),
    ],
)
def test_a_signature_may_only_grow(today, fits):
    assert (names.differences("def a b=1 * c=None", today) == []) == fits


def test_a_project_has_the_fixtures_and_options(promised, tmp_path):
    (tmp_path / "pytest.ini").touch()
    pytest_in_project = [sys.executable, "-m", "pytest", "-p", "no:schemathesis", "-p", "no:hypothesispytest"]
    flags = ("--fixtures", "--help")
    output = "".join(subprocess.check_output([*pytest_in_project, flag], cwd=tmp_path, text=True) for flag in flags)
    first_words = {line.split()[0].partition("=")[0] for line in output.splitlines() if line.strip()}
    assert {*promised["fixtures"], *promised["pytest options"]} - first_words == set()


def test_programs_exist_and_have_their_flags(promised, tmp_path):
    assert [module for module in promised["programs"] if not programs.is_program(module)] == []

    def printed(module, line):
        command = [sys.executable, "-Pm", module, *line]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
        return done.stdout + done.stderr

    def lost_flags(module):
        unlisted = {*promised["programs"][module].split()} - {*commands.flags(printed(module, ["--help"]))}
        lines = [[f"{flag}=0"] for flag in unlisted]  # another spelling of a flag need not be in the help
        return [line for line in lines if not commands.parses(line, printed(module, commands.with_unknown_flag(line)))]

    with ThreadPoolExecutor() as pool:
        lost = pool.map(lost_flags, filter(promised["programs"].get, promised["programs"]))
    assert [flag for flags in lost for flag in flags] == []


def test_commands_have_their_flags(promised):
    lines = [[name] if name == "options" else [*name.split(), "--help"] for name in promised["commands"]]
    lost = []
    for (name, flags), text in zip(promised["commands"].items(), commands.outputs(lines), strict=True):
        lost += [f"{name} {flag}" for flag in {*flags.split()} - {*commands.flags(text)}]
        if name != "options" and f"mk8s {name}".strip() not in text.rpartition("sage:")[2]:
            lost.append(f"{name}: {text[:100]}")
    assert lost == []


def test_the_manuals_command_lines_parse(promised):
    lines = list(map(shlex.split, promised["command lines"]))
    printed = zip(lines, commands.outputs(list(map(commands.with_unknown_flag, lines))), strict=True)
    assert {shlex.join(line): output for line, output in printed if not commands.parses(line, output)} == {}
