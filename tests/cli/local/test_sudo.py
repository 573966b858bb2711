"""Next steps after ``sudo mk8s up``, and commands that forget the sudo."""

import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cli.local import sudo
from minik8s.cli.root import run
from minik8s.cluster.state.home import Home


@pytest.fixture
def under_sudo(monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setenv("SUDO_UID", "1000")
    monkeypatch.setenv("SUDO_COMMAND", "./mk8s up")
    monkeypatch.setenv("MK8S_COMMAND", "./mk8s")
    monkeypatch.setenv("MK8S_HOME", os.path.expanduser("~root/.mk8s"))


def test_next_steps_printed_under_sudo_use_sudo_and_a_readable_kubeconfig(under_sudo, monkeypatch):
    assert sudo.command() == "sudo ./mk8s"
    assert sudo.kubeconfig_steps("a", "/x/kubeconfig") == [
        "mkdir -p ~/.kube && sudo install -m 600 -o 1000 /x/kubeconfig ~/.kube/mk8s-a",
        "export KUBECONFIG=~/.kube/mk8s-a",
    ]
    monkeypatch.setenv("MK8S_HOME", "/srv/my clusters")
    assert sudo.command() == "sudo env 'MK8S_HOME=/srv/my clusters' ./mk8s"


def test_a_root_shell_gets_plain_steps_with_quoted_paths(under_sudo, monkeypatch):
    monkeypatch.setenv("SUDO_COMMAND", "/bin/bash")
    assert sudo.command() == "./mk8s"
    [step] = sudo.kubeconfig_steps("a", "/Zoë Müller (work)/kubeconfig")
    assert shlex.split(step) == ["export", "KUBECONFIG=/Zoë Müller (work)/kubeconfig"]


@pytest.mark.parametrize("verb", ["down", "status"])
def test_without_sudo_roots_cluster_is_not_reported_absent(verb, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.setattr(sudo, "_running_as", lambda uid: [Home("shop", Path("~root/.mk8s").expanduser())])
    monkeypatch.setenv("MK8S_COMMAND", "./mk8s")
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    assert run(verb, []) == 1
    assert capsys.readouterr().err.endswith(f"use: sudo ./mk8s {verb} --name shop\n")
    assert sudo.running_elsewhere("another", verb) == ""


def test_supervisors_are_found_by_their_command_line(tmp_path):
    words = ["python", "-c", "print(flush=True); input()", "minik8s.cluster.supervisor", str(tmp_path / "shop")]
    with subprocess.Popen(words, executable=sys.executable, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        assert tmp_path / "shop" in [home.path for home in sudo._running_as(os.getuid())]
        assert tmp_path / "shop" not in [home.path for home in sudo._running_as(os.getuid() + 1)]
        process.communicate(b"\n")
