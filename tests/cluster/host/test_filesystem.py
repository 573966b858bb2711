"""What a node of kind has in place of the private files of the machine's ``/etc``."""

import os

import pytest

from minik8s.cluster.host import filesystem
from minik8s.util.host import privatefiles


@pytest.mark.root
def test_private_settings_are_empty_unless_the_node_has_its_own_and_no_link_of_a_pod_is_followed(tmp_path, monkeypatch):
    private = ["/etc/shadow", "/etc/ssl", "/etc/own", "/etc/linked/key", "/etc/docker/certs.d/shop.test/client.key"]
    monkeypatch.setattr(privatefiles, "in_etc", lambda: private)
    upper = tmp_path / "node/layers/etc/upper"
    upper.mkdir(parents=True)
    (upper / "own").write_text("the node's")
    (tmp_path / "users").mkdir()
    (upper / "linked").symlink_to(tmp_path / "users")
    filesystem.mask_private_settings(tmp_path / "node")
    assert [(upper / name).read_text() for name in ("shadow", "own")] == ["", "the node's"]
    assert os.getxattr(upper / "ssl", "trusted.overlay.opaque") == b"y"
    assert not (upper / "docker").exists()
    assert os.listdir(tmp_path / "users") == []
