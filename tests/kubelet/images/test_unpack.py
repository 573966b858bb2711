"""The unpacker's own readers of gzip and tar agree with the standard library's gzip and with Go's tar."""

import gzip
import importlib
import io
import os
import subprocess
import sys
import tarfile

import pytest

from minik8s.images import streams
from minik8s.images.tarentries import open_tar
from minik8s.kubelet.cri.native.imagestore import parents, unpack
from tests.kubelet.images.registry_server import digest_of
from tests.security.growth import superlinear

DATA = os.urandom(300_000) + bytes(900_000)
PACKED = gzip.compress(DATA, compresslevel=1)


@pytest.fixture(params=["zlib", "installed"])
def read(request, tmp_path, monkeypatch):
    if request.param == "zlib":
        monkeypatch.setattr(streams, "_import_zlib", lambda: importlib.import_module("zlib"))

    def read(data):
        (tmp_path / "blob").write_bytes(data)
        with streams.open_stream(str(tmp_path / "blob")) as stream:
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
@pytest.mark.parametrize(
    "flags",
    [["-Hgnu"], ["-Hgnu", "-G"], *(["-Hpax", f"--sparse-version={version}"] for version in ("0.0", "0.1", "1.0"))],
    ids=" ".join,
)
def test_sparse_files_and_their_neighbours_are_unpacked(tmp_path, flags):
    names = ["größe", "long" * 30, "plain"]
    for name in names[:2]:
        with open(tmp_path / name, "wb") as file:
            for number in range(60):  # the map takes several blocks
                file.seek(number << 15)
                file.write(DATA[number : number + 5000])
            file.truncate(3 << 20)
    (tmp_path / "plain").write_bytes(DATA)
    (tmp_path / "out").mkdir()
    subprocess.run(["tar", "-cSf", "blob", *flags, *names], cwd=tmp_path, check=True)
    diff_id = digest_of((tmp_path / "blob").read_bytes())
    subprocess.run([sys.executable, "-IS", unpack.__file__, "blob", "out", diff_id, "0"], cwd=tmp_path, check=True)
    assert sorted(os.listdir(tmp_path / "out")) == names
    for name in names:
        assert (tmp_path / "out" / name).read_bytes() == (tmp_path / name).read_bytes()


GNU = b"ustar  \0"


def header(name="name", kind=tarfile.REGTYPE, data=b"", *, magic=b"ustar\x0000", rest=b"", size=None):
    block = bytearray(tarfile.TarInfo(name).tobuf(tarfile.USTAR_FORMAT))
    block[124:136] = b"%011o\0" % (len(data) if size is None else size)
    block[156:157] = kind
    block[257:265] = magic
    block[345 : 345 + len(rest)] = rest
    block[148:156] = b" " * 8
    block[148:155] = b"%06o\0" % sum(block)
    return bytes(block) + data + bytes(-len(data) % 512)


def pax(records, kind=tarfile.XHDTYPE):
    lines = (f"{key}={value}\n" for key, value in records.items())
    return header("pax", kind, "".join(f"{len(line) + 4:03} {line}" for line in lines).encode())


def names_in(data):
    with open_tar(io.BytesIO(data)) as archive:
        return [member.name for member in archive]


NAMES = {
    "ustar prefix": (header(rest=b"a/b"), "a/b/name"),
    "GNU times": (header(magic=GNU, rest=b"15316227472\0" * 2), "name"),
    "prefix of an old Go": (header(magic=GNU, rest=b"usr/lib"), "usr/lib/name"),
    "V7 has no prefix": (header(magic=bytes(8), rest=b"junk"), "name"),
    "star's shorter prefix": (
        header(rest=b"p" * 131 + b"15316227472\0" * 2 + bytes(8) + b"tar\0"),
        "p" * 131 + "/name",
    ),
    "long name over pax": (pax({"path": "pax"}) + header("@", b"L", b"long\0") + header(), "long"),
    "the last pax header": (pax({"path": "first"}) + pax({"uid": "1"}) + header(), "name"),
    "empty pax value": (pax({"path": ""}) + header(), "name"),
    "global header": (pax({"path": "global"}, tarfile.XGLTYPE) + header(), "name"),
    "sparse name of a plain file": (pax({"GNU.sparse.name": "other"}) + header(), "name"),
    "directory with a size": (header(kind=tarfile.DIRTYPE, size=512), "name"),
    "size in a pax record": (pax({"size": "3"}) + header(data=b"abc", size=0), "name"),
}


@pytest.mark.parametrize("case", NAMES)
def test_names_are_read_as_go_reads_them(case):
    entry, name = NAMES[case]
    assert names_in(entry + header("next")) == [name, "next"]


INVALID = {
    "empty block": bytes(512),
    "pax number": pax({"uid": "1_0"}) + header(),
    "pax length": header("pax", tarfile.XHDTYPE, b"99 path=a\n") + header(),
    "negative size": pax({"size": "-512"}) + header(),
    "overlapping extents": pax({"GNU.sparse.map": "0,2,1,2", "GNU.sparse.size": "9"}) + header(data=b"abcd"),
    "extents without data": pax({"GNU.sparse.map": "0,8", "GNU.sparse.size": "9"}) + header(data=b"abcd"),
}


@pytest.mark.parametrize("case", INVALID)
def test_what_go_refuses_is_refused(case):
    with pytest.raises(tarfile.ReadError, match="invalid tar header"):
        names_in(header("first") + INVALID[case] + header("next"))


def test_omitted_parents_cost_in_proportion_to_their_depth(tmp_path):
    def work(depth):
        top, base = tmp_path / f"top-{depth}", tmp_path / f"base-{depth}"
        for layer in (top, base):
            (layer / ("d/" * depth)).mkdir(parents=True)
        omitted = frozenset("/d" * level for level in range(1, depth + 1))
        return lambda: parents.corrections([parents.UnpackedLayer(top, omitted), parents.UnpackedLayer(base)])

    assert superlinear(work, 40) == []
