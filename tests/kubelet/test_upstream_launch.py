"""The launcher of upstream's kubelet waits for the node's containerd, but not for ever."""

import socket

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.upstream.launch import _await_listener


def test_the_wait_for_a_socket_ends_when_it_listens_or_at_the_deadline(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # a socket's path must be short
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("runtime.sock")
        with pytest.raises(RuntimeServiceError, match=r"nothing listens on runtime\.sock after 0\.2 s"):
            _await_listener("runtime.sock", 0.2)
        server.listen()
        _await_listener("runtime.sock", 0)
