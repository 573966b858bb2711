"""How a kubelet takes an image archive from a control plane."""

import tarfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from starlette.requests import Request

from minik8s.cluster.machines import sharedimages
from minik8s.cluster.state.home import Home
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.server.images import ArchiveLoader
from minik8s.kubelet.server.lookup import RequestError
from tests.kubelet.images.archives import FULL, docker_files, layout, packed
from tests.kubelet.images.registry_server import build, tar_of

pytestmark = pytest.mark.root

NAME = {FULL: "docker.io/library/shop:1"}
ARCHIVE = packed(docker_files((build([tar_of(("f", b"x"))]), ["shop:1"])))


@pytest.fixture
def home(tmp_path: Path) -> Home:
    return Home("demo", tmp_path)


@pytest.fixture
def loader(home: Home) -> ArchiveLoader:
    options: Any = SimpleNamespace(root_dir=str(home.node("one")), image_dir="", runtime_endpoint="native://")
    return ArchiveLoader(options)


async def ask(loader: ArchiveLoader, query: str = "", body: bytes | None = None, archive: str = "ab") -> str:
    """Send a GET, or with a body a POST. Return the response's text."""

    async def receive() -> dict[str, Any]:
        assert await ask(loader, query) == "loading"
        return {"type": "http.request", "body": body}

    method = "GET" if body is None else "POST"
    scope = {"type": "http", "method": method, "path_params": {"id": archive}, "query_string": query.encode()}
    return bytes((await loader.answer(Request(scope, receive))).body).decode()


async def test_only_a_node_that_is_to_keep_an_archive_has_a_copy(loader: ArchiveLoader, home: Home) -> None:
    copy = sharedimages.folder(home) / "ab"
    assert await ask(loader) == "missing"
    await ask(loader, body=ARCHIVE)
    [image] = ImageStore(str(copy.parent.parent)).images()
    assert image.repo_tags == ["docker.io/library/shop:1"]
    assert copy.read_bytes() == b""
    assert await ask(loader) == "loaded"
    assert await ask(loader, "keep=true") == "missing"
    await ask(loader, "keep=true", ARCHIVE)
    assert copy.read_bytes() == ARCHIVE
    assert await ask(loader, "keep=true") == "loaded"


@pytest.mark.parametrize("write", [lambda image: docker_files((image, ["shop:1"])), lambda image: layout(image, NAME)])
async def test_a_thin_archive_is_completed_from_those_that_are_kept(loader: ArchiveLoader, home: Home, write) -> None:
    base = tar_of(("base", b"x"))
    old, new = (build([base, tar_of(("f", text))]) for text in (b"old", b"new"))
    whole = write(new)
    thin = packed({name: data for name, data in whole.items() if data != new.blobs[new.layer_digests[0]]})
    with pytest.raises(RequestError, match="cannot supply"):
        await ask(loader, "keep=true", thin, "ab.thin")
    await ask(loader, "keep=true", packed(write(old)))
    (sharedimages.folder(home) / "ab").rename(sharedimages.folder(home) / "cd")
    await ask(loader, "keep=true", thin, "ab.thin")
    with tarfile.open(sharedimages.folder(home) / "ab") as kept:
        assert {entry.name: kept.extractfile(entry).read() for entry in kept} == whole
    assert ImageStore(str(sharedimages.folder(home).parent)).image("shop:1").id == new.config_digest


async def test_an_archive_that_would_fill_the_disk_is_refused_before_it_is_sent(loader: ArchiveLoader) -> None:
    assert await ask(loader, "size=1") == "missing"
    with pytest.raises(RequestError, match=r"does not fit: it needs 2000000100 MB free in .*archives \(disk /"):
        await ask(loader, f"keep=true&size={10**15}")


@pytest.mark.parametrize(("archive", "code"), [("ab", 422), ("..", 400)])
async def test_a_refused_archive_leaves_no_record(loader: ArchiveLoader, home: Home, archive: str, code: int) -> None:
    with pytest.raises(RequestError) as refusal:
        await ask(loader, "keep=true", b"not an archive", archive)
    assert refusal.value.code == code
    assert not list(sharedimages.folder(home).glob("*"))
    assert await ask(loader) == "missing"
