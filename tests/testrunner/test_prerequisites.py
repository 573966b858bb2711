"""``mk8s test`` installs every program that a test asks for, so that none skips on a minimal Debian."""

import re
from pathlib import Path

from minik8s.testrunner import prerequisites

#: These come with the package of a listed program, or with util-linux, which every Debian has.
INCLUDED = {
    "ctr", "ip6tables", "ip6tables-restore", "iptables-restore", "iptables-save",
    "fallocate", "nsenter", "setpriv", "unshare",
}  # fmt: skip


def test_every_program_of_a_binary_mark_has_a_package():
    sources = "".join(path.read_text() for path in Path(__file__).parents[1].rglob("*.py"))
    arguments = " ".join(re.findall(r"mark\.binary\(([^)]*)\)", sources))
    needed = set(re.findall(r'"([^"]+)"', arguments))
    assert needed - prerequisites.SUITE.keys() == INCLUDED
