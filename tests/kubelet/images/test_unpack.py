"""The unpacker's own readers of gzip and tar agree with the standard library's."""

import gzip
import importlib
import os
import subprocess
import sys

import pytest

from minik8s.kubelet.cri.native.imagestore import unpack
from tests.kubelet.images.registry_server import digest_of

DATA = os.urandom(300_000) + bytes(900_000)
PACKED = gzip.compress(DATA, compresslevel=1)


@pytest.fixture(params=["zlib", "installed"])
def read(request, tmp_path, monkeypatch):
    if request.param == "zlib":
        monkeypatch.setattr(unpack, "_import_zlib", lambda: importlib.import_module("zlib"))

    def read(data):
        (tmp_path / "blob").write_bytes(data)
        with unpack.open_stream(str(tmp_path / "blob")) as stream:
            return stream.read()

    return read


def test_gzip_members_and_padding_are_read(read):
    assert read(PACKED + gzip.compress(b"") + bytes(600_000) + PACKED + bytes(3)) == DATA * 2


@pytest.mark.parametrize("data", [PACKED[:-1], PACKED[:-8] + bytes(8), PACKED + b"garbage"], ids=["cut", "crc", "tail"])
def test_corrupt_gzip_is_refused(read, data):
    with pytest.raises((ValueError, EOFError)):
        read(data)


@pytest.mark.root
@pytest.mark.binary("tar")
@pytest.mark.parametrize("tar_format", ["gnu", "pax"])
def test_sparse_files_and_their_neighbours_are_unpacked(tmp_path, tar_format):
    with open(tmp_path / "sparse", "wb") as file:
        for offset in (0, 2 << 20):
            file.seek(offset)
            file.write(DATA[:300_000])
    (tmp_path / "plain").write_bytes(DATA)
    (tmp_path / "out").mkdir()
    subprocess.run(["tar", "-cSf", "blob", f"--format={tar_format}", "sparse", "plain"], cwd=tmp_path, check=True)
    diff_id = digest_of((tmp_path / "blob").read_bytes())
    subprocess.run([sys.executable, "-IS", unpack.__file__, "blob", "out", diff_id, "0"], cwd=tmp_path, check=True)
    for name in ("sparse", "plain"):
        assert (tmp_path / "out" / name).read_bytes() == (tmp_path / name).read_bytes()
