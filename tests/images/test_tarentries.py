"""The limits of the one reader of images, layers and backups."""

import io
import tarfile

import pytest

from minik8s.images import archive
from minik8s.images.manifest import InvalidImage
from minik8s.images.tarentries import MAX_HEADER, MAX_PATH, open_tar

FORMATS = [tarfile.PAX_FORMAT, tarfile.GNU_FORMAT]


def entry(form: int = tarfile.PAX_FORMAT, **fields: object) -> bytes:
    return tarfile.TarInfo("file").replace(**fields).tobuf(form)


def extension(kind: bytes, size: int) -> bytes:
    header = tarfile.TarInfo("extension")
    header.type, header.size = kind, size
    return header.tobuf(tarfile.GNU_FORMAT)


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize("field", ["name", "linkname"])
def test_a_path_is_limited_by_its_bytes(form: int, field: str) -> None:
    longest = "é" * (MAX_PATH // 2)
    (read,) = open_tar(io.BytesIO(entry(form, **{field: longest})))
    assert getattr(read, field) == longest
    with pytest.raises(tarfile.ReadError, match="too long: 4,097 bytes, and the limit is 4,096"):
        open_tar(io.BytesIO(entry(form, **{field: longest + "x"})))


@pytest.mark.parametrize("is_seekable", [True, False])
@pytest.mark.parametrize("kind", [tarfile.XHDTYPE, tarfile.XGLTYPE, tarfile.GNUTYPE_LONGNAME])
@pytest.mark.parametrize(("size", "count"), [(MAX_HEADER + 1, 1), (0, 8000)], ids=["one large", "many empty"])
def test_the_headers_of_an_entry_are_limited_together(kind: bytes, size: int, count: int, is_seekable: bool) -> None:
    file = io.BytesIO(extension(kind, size) * count + bytes(2 * size) + entry())
    with pytest.raises(tarfile.ReadError, match="headers are larger than the limit of 1 MiB"):
        open_tar(file, is_seekable=is_seekable)
    assert file.tell() < MAX_HEADER + 2 * tarfile.RECORDSIZE


def test_no_entry_is_kept() -> None:
    tar = open_tar(io.BytesIO(entry() * 5))
    assert (sum(1 for _ in tar), tar.members) == (5, [])


@pytest.mark.parametrize(("limit", "most", "words"), [("_MAX_ENTRIES", 3, "3 entries"), ("_MAX_NAMES", 12, "names")])
def test_an_image_archive_may_reach_its_limits(tmp_path, monkeypatch, limit: str, most: int, words: str) -> None:
    monkeypatch.setattr(archive, limit, most)
    file = tmp_path / "image.tar"
    file.write_bytes(entry() * 3)
    archive.Tar(file)
    file.write_bytes(entry() * 4)
    message = f"{file}: .*{words}.*mk8s image build DIR --from scratch"
    with pytest.raises(InvalidImage, match=message), archive.opened(str(file), tmp_path, 0):
        pass
