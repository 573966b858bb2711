"""The systemd unit that ``mk8s up --boot`` writes."""

import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from minik8s.cli.root import run
from minik8s.cluster import ClusterError
from minik8s.cluster.migrations import bootunit
from minik8s.cluster.operations.lifecycle import booting, joining
from minik8s.cluster.processes import boot
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


@pytest.fixture
def said(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Install a fake systemctl and return the file that records its calls, one per line."""
    program = tmp_path / "bin" / "systemctl"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\necho "$*" >>{tmp_path}/said\n[ "$FAILS" = "" ] || {{ echo broken >&2; exit 1; }}\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(boot, "BOOTED", tmp_path)
    monkeypatch.setattr(boot, "SYSTEM", tmp_path / "system")
    return tmp_path / "said"


def test_the_unit_is_written_enabled_and_removed(said: Path) -> None:
    home = Home("shop", said.parent / "home")
    assert boot.enable(home).startswith(f"wrote {boot.unit(home)}: the cluster comes back when")
    text = boot.unit(home).read_text()
    assert f'Environment="MK8S_HOME={home.path.parent}"' in text
    assert '"minik8s" up --name shop\n' in text
    assert '"minik8s" down --name shop --keep-boot\n' in text
    assert boot.disable(home)
    assert not boot.unit(home).exists()
    assert not boot.disable(home)
    user, name = "" if os.geteuid() == 0 else "--user ", boot.unit(home).name
    told = ["daemon-reload", f"enable {name}", f"disable {name}", "daemon-reload"]
    assert said.read_text().splitlines() == [user + line for line in told]


def test_same_cluster_name_in_two_homes_gives_distinct_units(tmp_path: Path) -> None:
    assert boot.unit(Home("shop", tmp_path / "a")) != boot.unit(Home("shop", tmp_path / "b"))


def test_special_characters_in_the_home_path_are_escaped_for_systemd(said: Path) -> None:
    assert r'Environment="MK8S_HOME=/a b%%n\"\\$c"' in boot.text(Home("shop", Path('/a b%n"\\$c')))
    with pytest.raises(ClusterError, match="cannot be written in a systemd unit"):
        boot.text(Home("shop", Path("/a\nExecStart=/evil")))


def test_systemctl_failure_is_reported_with_its_stderr(said: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FAILS", "yes")
    with pytest.raises(ClusterError, match=r"systemctl .*daemon-reload: broken"):
        boot.enable(Home("shop", said.parent / "home"))


def test_boot_is_rejected_without_systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(boot, "BOOTED", tmp_path / "none")
    with pytest.raises(ClusterError, match="this machine does not use systemd"):
        boot.possible()


def test_proxy_settings_go_into_a_private_file(said: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("https_proxy", 'http://me:pa"$s@proxy:3128')
    home = Home("shop", said.parent / "home")
    home.create()
    boot.enable(home)
    file = home.path / "proxy.env"
    assert r'https_proxy="http://me:pa\"\$s@proxy:3128"' in file.read_text().splitlines()
    assert file.stat().st_mode & 0o077 == 0
    [start] = re.findall("^ExecStart=(.*)", boot.unit(home).read_text(), re.MULTILINE)
    launcher = shlex.split(start.replace("$$", "$"))[:4]
    assert launcher[0] == "/bin/sh"  # SELinux forbids systemd to run a program in a home directory
    printed = subprocess.check_output([*launcher, "printenv", "https_proxy"], env={}, text=True)
    assert printed == 'http://me:pa"$s@proxy:3128\n'
    assert "proxy:3128" not in boot.unit(home).read_text()


def test_join_starts_its_unit_so_that_the_first_shutdown_stops_the_node(said, monkeypatch):
    monkeypatch.setenv("MK8S_HOME", str(said.parent))
    monkeypatch.setattr(joining, "join", lambda options, progress: Spec("shop"))
    credentials = ["--token=abcdef.0123456789abcdef", f"--discovery-token-ca-cert-hash=sha256:{'0' * 64}"]
    assert run("join", ["first.example:6443", "--name=shop", "--boot", *credentials]) == 0
    assert said.read_text().endswith(f"start {boot.unit(Home('shop')).name}\n")


@pytest.mark.parametrize("dry_run", [False, True])
def test_up_updates_an_old_unit_in_a_phase_that_a_dry_run_lists(said, dry_run):
    home = Home("shop", said.parent / "home")
    home.create()
    Spec("shop").save(home)
    boot.enable(home)
    boot.unit(home).write_text(boot.unit(home).read_text().replace("Restart=on-failure\n", ""))
    progress = Progress(quiet=True)
    notes = []
    progress.note = notes.append
    booting.prepare(home, progress, None, is_unchanged=False, dry_run=dry_run)
    assert bootunit.is_needed(home, None) == dry_run
    assert [note.partition(" make ")[0] for note in notes] == (["boot-unit: would"] if dry_run else [])


def test_a_unit_of_an_earlier_release_learns_to_retry_and_keeps_the_rest(said):
    home = Home("shop", said.parent / "home")
    assert not bootunit.is_needed(home, None)
    boot.enable(home)
    current = [*boot.unit(home).read_text().splitlines(), "# the user's line"]
    added = ("After=time-sync.target", "StartLimitIntervalSec=0", "Restart=on-failure", "RestartSec=10s")
    boot.unit(home).write_text("\n".join(line for line in current if line not in added))
    bootunit.run(home, None, Progress(quiet=True))
    assert list(filter(None, boot.unit(home).read_text().splitlines())) == list(filter(None, current))
    assert said.read_text().endswith("daemon-reload\n")
    assert not bootunit.is_needed(home, None)


def test_a_unit_that_systemd_refuses_to_start_and_stop_is_still_removed(said: Path) -> None:
    (said.parent / "bin" / "systemctl").write_text(
        '#!/bin/sh\ncase " $* " in *" start "*|*" stop "*|*" is-active "*) echo Access denied >&2; exit 1;; esac\n'
    )
    home = Home("shop", said.parent / "home")
    boot.enable(home)
    with pytest.raises(ClusterError, match=r"(?s)Access denied.*mk8s down --name shop removes the unit"):
        boot.start(home)
    boot.stop(home)
    assert boot.disable(home)
