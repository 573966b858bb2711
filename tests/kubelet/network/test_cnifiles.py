"""A node's own copies of the directories that network plugins use."""

from pathlib import Path

import pytest

from minik8s.kubelet.network import cnifiles

ABSENT = Path("/var/lib/no-such-plugin")


@pytest.mark.parametrize(("target", "is_kept"), [(cnifiles._link_target(ABSENT), False), ("the-plugins-own", True)])
def test_only_our_link_to_a_vanished_directory_is_removed(tmp_path, target, is_kept):
    link = tmp_path / ABSENT.relative_to("/")
    link.parent.mkdir(parents=True)
    link.symlink_to(target)
    assert cnifiles.find(tmp_path, str(ABSENT), any_state=True) == link
    assert link.is_symlink() == is_kept
