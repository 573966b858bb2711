"""Checks the Protocols in ``cli.options`` against the command table and the parsers."""

import re
import subprocess
import sys
import typing
from collections.abc import Sequence

import pytest

from minik8s.cli import root
from minik8s.cli.flags import OptionalFlags, Options, flags_of
from minik8s.cli.options import commands, shared
from minik8s.cli.table import COMMANDS, CONNECTION
from minik8s.cli.util.arguments import parser_for


def declared_flags(protocol):
    """Map each flag in the Protocol to its type, leaving out derived options and positional arguments."""
    hints = typing.get_type_hints(protocol, include_extras=True)
    return {
        name: hint
        for name, hint in hints.items()
        if typing.get_origin(hint) is not typing.Annotated and name not in vars(Options())
    }


def table_flags(lines):
    """Map each flag to the type that the parser gives it. The global ``--user`` is left out."""
    defaults = {flag.attribute: flag.start() for flag in flags_of(lines)}
    types = {name: list[str] if isinstance(value, list) else type(value) for name, value in defaults.items()}
    return {name: kind for name, kind in types.items() if (name, kind) != ("user", str)}


def test_the_stub_gives_each_option_its_parsed_type():
    stub = {}
    exec(commands._stub(), stub)
    hints = typing.get_type_hints(stub["DeleteOptions"])
    expected = {"all": bool, "grace_period": int, "timeout": float, "filename": list[str], "namespace": str}
    assert {name: hints[name] for name in expected} == expected
    assert "watch" not in hints
    assert typing.get_type_hints(stub["DescribeOptions"])["all"] is bool


def test_the_types_exist_at_run_time_too():
    assert declared_flags(commands.GetOptions) == table_flags(f"{CONNECTION}\n{COMMANDS['get'].flags}")
    assert not hasattr(commands, "MisspeltOptions")


def test_commands_with_different_flags_cannot_share_a_type(monkeypatch):
    monkeypatch.setitem(COMMANDS, "resume", COMMANDS["resume"]._replace(flags="--force=false: insist"))
    with pytest.raises(TypeError, match="'resume' has other flags than FaultOptions"):
        commands._stub()


def test_global_options_declare_exactly_the_global_flags():
    assert declared_flags(shared.GlobalOptions) == table_flags(CONNECTION)


@pytest.mark.parametrize(
    ("name", "argv", "protocol"),
    [
        ("up", "--nodes 3 --timeout 1m --no-publish-services --no-wait -f a --runtime docker", "UpFlags"),
        ("node remove", "node-1 --timeout 1m", "NodeRemoveOptions"),
        ("store delete", "a b", "StoreDeleteOptions"),
        ("join", "", "JoinFlags"),
    ],
)
def test_a_local_commands_type_describes_what_its_parser_returns(name, argv, protocol):
    parsed = vars(parser_for(name).parse_args(argv.split()))
    hints = typing.get_type_hints(getattr(commands, protocol))
    assert hints.keys() == parsed.keys()
    for field, hint in hints.items():
        assert hint is typing.Any or isinstance(parsed[field], list if hint == list[str] else hint), field


def test_help_and_completion_offer_a_local_commands_own_flags(capsys):
    root.run("", ["__complete", "down", "--k"])
    assert re.findall(r"(?m)^\S+", capsys.readouterr().out) == ["--keep-boot", "--keep-data"]
    root.run("", ["help", "down"])
    assert capsys.readouterr().out == parser_for("down").format_help()


def test_loading_every_command_does_not_import_the_protocols():
    script = """
import sys
from minik8s.cli import root, table
for command in table.COMMANDS.values():
    if command.function:
        root.load(command)
assert "minik8s.cli.options" not in sys.modules
"""
    subprocess.run([sys.executable, "-c", script], check=True, timeout=120)


def test_each_optional_flag_has_the_type_that_a_command_gives_it():
    declared = [table_flags(CONNECTION), *commands._option_types().values(), *commands._local_types().values()]
    for name, hint in typing.get_type_hints(OptionalFlags).items():
        expected = list[str] if hint == Sequence[str] else hint
        assert expected | None in [flags[name] | None for flags in declared if name in flags], name


def test_optional_flags_are_read_from_any_object():
    class Partial:
        record = True

    for options in (Partial(), Options(record=True)):
        assert (OptionalFlags(options).record, OptionalFlags(options).filename) == (True, ())
