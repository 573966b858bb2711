"""The launcher of upstream's kubelet waits for the node's containerd, but not for ever."""

import socket
from types import SimpleNamespace

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.upstream.launch import _await_listener, _default_thresholds


def test_the_wait_for_a_socket_ends_when_it_listens_or_at_the_deadline(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # a socket's path must be short
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("runtime.sock")
        with pytest.raises(RuntimeServiceError, match=r"nothing listens on runtime\.sock after 0\.2 s"):
            _await_listener("runtime.sock", 0.2)
        server.listen()
        _await_listener("runtime.sock", 0)


def test_upstreams_kubelet_gets_the_capped_thresholds_unless_the_user_has_set_some(tmp_path, monkeypatch):
    monkeypatch.setattr("os.statvfs", lambda _: SimpleNamespace(f_frsize=1 << 30, f_blocks=2000, f_files=10**8))
    [flag] = _default_thresholds([], tmp_path)
    assert "nodefs.available<2Gi,nodefs.inodesFree<100k" in flag
    assert _default_thresholds(["--eviction-hard=pid.available<1%"], tmp_path) == []
