"""Each tutorial runs as written: its ``sh`` blocks in one shell, each printing what the ``text`` block after it shows."""

import pytest

from minik8s.checkout import ROOT
from tests.docs.reader import HELLO_ANSWERS, plain_users_clone
from tests.docs.tutorials import check_tutorial

FIRST = "first-application.md"
#: The one that needs five machines runs in tests/outages.
AS_ROOT = sorted({page.name for page in ROOT.glob("docs/user/tutorials/*.md")} - {FIRST, "losing-a-machine.md"})


@pytest.mark.cluster
@pytest.mark.root  # a plain user's NodePorts are on loopback, where other tests have theirs
@pytest.mark.parametrize("name", AS_ROOT)
def test_tutorial_commands_succeed_and_print_what_is_shown(name, tmp_path):
    check_tutorial(name, ROOT, tmp_path)


@pytest.mark.cluster
@pytest.mark.root
def test_first_tutorial_shows_what_a_plain_user_sees():
    assert HELLO_ANSWERS in (ROOT / "docs/user/tutorials" / FIRST).read_text()
    with plain_users_clone() as source:
        assert HELLO_ANSWERS in check_tutorial(FIRST, source.root, source.environment["MK8S_HOME"])
