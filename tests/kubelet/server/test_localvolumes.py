from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from starlette.requests import Request

from minik8s.kubelet.layout import Layout
from minik8s.kubelet.server import localvolumes
from minik8s.kubelet.server.lookup import RequestError


async def ask(folder: Path, method: str, name: str, used: tuple[str, ...] = ()) -> int:
    """Send a request to a kubelet whose pods use the volumes in ``used``, and return the status code."""
    kubelet: Any = SimpleNamespace(layout=Layout(str(folder)), uses_volume=lambda path: path.name in used)
    request = Request({"type": "http", "method": method, "path_params": {"name": name}, "headers": []})
    try:
        return (await localvolumes.endpoint(kubelet)(request)).status_code
    except RequestError as refused:
        return refused.code


async def test_volume_creation_and_removal_are_idempotent(tmp_path: Path) -> None:
    place = tmp_path / "local-volumes" / "pvc-1"
    assert [await ask(tmp_path, "PUT", "pvc-1") for _ in range(2)] == [200, 200]
    (place / "file").touch()
    assert await ask(tmp_path, "PUT", "pvc-1") == 200
    assert (place / "file").exists()
    assert [await ask(tmp_path, "DELETE", "pvc-1") for _ in range(2)] == [200, 200]
    assert not place.exists()


async def test_volume_in_use_is_not_removed(tmp_path: Path) -> None:
    await ask(tmp_path, "PUT", "pvc-1")
    assert await ask(tmp_path, "DELETE", "pvc-1", used=("pvc-1",)) == 409
    assert (tmp_path / "local-volumes" / "pvc-1").is_dir()


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
async def test_volume_name_cannot_escape_the_volume_directory(tmp_path: Path, method: str) -> None:
    assert await ask(tmp_path, method, "..") == 400
    assert tmp_path.is_dir()
