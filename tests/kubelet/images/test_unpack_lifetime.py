"""The program that unpacks a layer does not outlive the process that started it."""

import os
import select
import subprocess
import sys

import pytest

from minik8s.kubelet.cri.native.imagestore import unpack


@pytest.mark.linux
def test_unpacking_ends_when_the_kubelet_is_killed(tmp_path):
    blob = tmp_path / "blob"
    os.mkfifo(blob)
    program = [sys.executable, "-I", "-S", unpack.__file__, blob, tmp_path, "sha256:0", "0"]
    parent = [sys.executable, "-c", "import subprocess, sys; subprocess.run(sys.argv[1:])"]
    with subprocess.Popen([*parent, *program]) as kubelet, blob.open("wb") as pipe:  # opens once the program reads
        kubelet.kill()
        closed = select.poll()
        closed.register(pipe, select.POLLERR)
        assert closed.poll(60_000), "the program still waits for its layer"
