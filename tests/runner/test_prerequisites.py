"""``mk8s test --all`` installs every program that a test asks for, so that none skips on a minimal Debian."""

import io
import re
import shutil
from pathlib import Path

import pytest

from tests.runner import prerequisites

#: These come with the package of a listed program, or with util-linux and tar, which every Debian has.
INCLUDED = {
    "apt-get", "ctr", "ip6tables", "ip6tables-restore", "iptables-restore", "iptables-save",
    "fallocate", "nsenter", "setpriv", "tar", "unshare",
}  # fmt: skip
#: Their tests run only in the guest, which has its own list of packages.
IN_GUEST = {"ipvsadm"}


def test_every_program_of_a_binary_mark_has_a_package():
    sources = "".join(path.read_text() for path in Path(__file__).parents[1].rglob("*.py"))
    arguments = " ".join(re.findall(r"mark\.binary\(([^)]*)\)", sources))
    needed = set(re.findall(r'"([^"]+)"', arguments))
    assert needed - prerequisites.SUITE.keys() == INCLUDED | IN_GUEST


@pytest.mark.parametrize(("answer", "installs"), [("y\n", True), ("\n", False), ("", False), (None, True)])
def test_packages_are_named_and_a_terminal_is_asked(monkeypatch, capsys, answer, installs):
    stdin = io.StringIO(answer)
    stdin.isatty = lambda: answer is not None
    calls = []
    monkeypatch.setattr("sys.stdin", stdin)
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("shutil.which", {"apt-get": "/usr/bin/apt-get"}.get)
    monkeypatch.setattr(prerequisites, "_output", lambda *_: None)
    monkeypatch.setattr(prerequisites, "_apt", lambda verb, *_: calls.append(verb))
    prerequisites.ensure({"absent": "its-package"})
    assert "its-package" in capsys.readouterr().out
    assert calls == (["update", "install"] if installs else [])


@pytest.mark.linux
def test_services_are_held_back_by_an_option_of_apt_alone():
    with prerequisites._services_held_back() as option:
        path = option.removeprefix("--option=DPkg::Path=")
        assert Path(shutil.which("invoke-rc.d", path=path)).samefile("/bin/true")
        assert Path(shutil.which("deb-systemd-invoke", path=path)).samefile("/bin/true")
