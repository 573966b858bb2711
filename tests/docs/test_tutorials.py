"""Each tutorial runs as written: its ``sh`` blocks in one shell, each printing what the ``text`` block after it shows."""

import pytest

from minik8s.checkout import ROOT
from tests.docs.tutorials import check_tutorial

#: The one that needs five machines runs in tests/outages.
ON_ONE_MACHINE = sorted({page.name for page in ROOT.glob("docs/user/tutorials/*.md")} - {"losing-a-machine.md"})


@pytest.mark.cluster
@pytest.mark.root  # a plain user's NodePorts are on loopback, where other tests have theirs
@pytest.mark.parametrize("name", ON_ONE_MACHINE)
def test_tutorial_commands_succeed_and_print_what_is_shown(name, tmp_path):
    check_tutorial(name, ROOT, tmp_path)
