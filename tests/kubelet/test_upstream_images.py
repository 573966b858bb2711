"""The registry that resolves the names of local images for upstream's kubelet."""

import tomllib
from unittest.mock import AsyncMock, Mock

import httpx

from minik8s.kubelet.upstream.agent import images


async def test_a_name_resolves_to_its_manifests_digest_type_and_size(tmp_path, monkeypatch):
    manifest = tmp_path / "sha256:1"
    size = manifest.write_text('{"mediaType": "application/example"}')
    digests = AsyncMock(side_effect={"mk8s.local/host:latest": manifest.name}.get)
    monkeypatch.setattr(images, "RemoteImages", lambda *_: AsyncMock(manifest_digest=digests))
    registry = images.LocalImages(Mock(), Mock(registries=tmp_path, blob=tmp_path.joinpath))
    await registry.start()
    try:
        url = tomllib.loads((tmp_path / "mk8s.local/hosts.toml").read_text())["server"]
        async with httpx.AsyncClient(base_url=url, trust_env=False, verify=False, timeout=120) as client:
            found = await client.head("/v2/host/manifests/latest?ns=mk8s.local")
            assert (await client.head("/v2/other/manifests/latest")).status_code == 404
    finally:
        registry.close()
    described = [found.headers[name] for name in ("docker-content-digest", "content-type", "content-length")]
    assert described == [manifest.name, "application/example", str(size)]
