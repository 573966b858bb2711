"""How flags are declared and parsed, and what a local command makes of its arguments."""

import re

import pytest

from minik8s.cli import flags, root
from minik8s.cli.command import DECLARED
from minik8s.cli.flaggroups import DryRunFlags, RecordFlags
from minik8s.cli.flags import FlagError, Options, parse
from minik8s.cli.registry import find, load


def test_no_behaviour_follows_from_a_flags_name_or_default():
    class Lookalike(Options):
        dry_run: str = flags.string("", "false")
        record: bool = flags.boolean("")

    options = parse(Lookalike, ["--dry-run", "server", "--record"])
    assert (Lookalike().dry_run, options.dry_run, options.words) == ("false", "server", [])
    assert (DryRunFlags.of(options).dry_run, RecordFlags.of(options).record) == ("none", False)


def test_a_list_default_is_not_shared():
    options_type = load("get").options_type
    options_type().filename.append("a")
    assert parse(options_type, ["-f", "b,c", "-fd"]).filename == ["b", "c", "d"]


@pytest.mark.parametrize(("name", "word"), [("diff", "--dry-run=none"), ("run", "-cweb"), ("with", "--name=a")])
def test_a_plain_attribute_is_no_flag(name, word):
    with pytest.raises(FlagError, match="unknown"):
        parse(load(name).options_type, [word])


def test_a_commands_own_flag_replaces_the_global_one():
    options = parse(load("create rolebinding").options_type, ["--user=a", "--user=b"])
    assert (options.users, options.user) == (["a", "b"], "")
    assert parse(load("config set-cluster").options_type, ["-s", "https://a"]).server == "https://a"


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("up --nodes 3 --timeout 90 -f a,b --no-wait", {"nodes": 3, "timeout": 90, "filename": ["a,b"], "no_wait": True}),
        ("up", {"name": None, "etcd": None, "publish_services": None}),
        ("up --no-publish-services --etcd 3", {"publish_services": False, "etcd": 3}),
        ("down --purge=false --grace-period 1m", {"purge": False, "grace_period": 60}),
        ("with --faults --nodes=0 -- ls -h", {"faults": "random", "name": "test", "program": ["ls", "-h"]}),
        ("envtest --faults=7 --fault-spare= --fault-kinds=delay", {"faults": 7, "fault_spare": [], "fault_kinds": ["delay"]}),
        ("node shell node-1 --name a -- ip -4 a", {"node": "node-1", "name": "a", "program": ["ip", "-4", "a"]}),
        ("node cp a node-1:/b", {"source": "a", "destination": "node-1:/b"}),
        ("store delete --name=a -- /b -c", {"keys": ["/b", "-c"]}),
        ("join --token t", {"server": None, "timeout": 120}),
        ("test -xk a --guest --lf tests", {"guest": "full", "words": ["-xk", "a", "--lf", "tests"]}),
        ("kind get nodes -h", {"argv": ["get", "nodes", "-h"]}),
    ],
)  # fmt: skip
def test_a_local_command_gets_its_typed_options(monkeypatch, line, expected):
    name, argv = find(line.split())
    calls = []
    monkeypatch.setitem(DECLARED, name, load(name)._replace(function=lambda options: calls.append(options) or 0))
    assert root.run(name, argv) == 0
    assert {attribute: getattr(calls[0], attribute) for attribute in expected} == expected


@pytest.mark.parametrize(
    ("line", "code", "message"),
    [
        ("down --purge east", 1, 'unexpected argument "east"\n'),
        ("down --purge --keep-data", 1, "only one of"),
        ("down -n shop", 1, "unknown shorthand flag"),
        ("up --runtime rkt", 1, "choose from native, docker, containerd"),
        ("up --hollow-crash-rate often", 1, 'for "--hollow-crash-rate" flag'),
        ("up --etcd-cafile=a", 1, "require --etcd"),
        ("snapshot rm", 1, "NAME is required"),
        ("with ls", 1, "a command is required after --"),
        ("with --faults 7 -- ls", 1, "write --faults=7"),
        ("envtest --nodes", 2, "unknown flag: --nodes"),
        ("test --all --checks", 2, "cannot go with"),
    ],
)
def test_a_local_command_refuses_a_wrong_line(monkeypatch, tmp_path, capsys, line, code, message):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    assert root.run(*find(line.split())) == code
    assert message in capsys.readouterr().err


def test_help_and_completion_offer_a_local_commands_own_flags(capsys):
    root.run("", ["__complete", "down", "--k"])
    assert re.findall(r"(?m)^\S+", capsys.readouterr().out) == ["--keep-boot", "--keep-data"]
    root.run("", ["help", "down"])
    assert "    --grace-period=DURATION:\n" in capsys.readouterr().out
