"""A real registry (Debian's docker-registry) and the native runtime: from push to a running container."""

import base64
import json
import ssl
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.criapi import SecurityContext
from tests.kubelet.cri.conftest import Node, native, own_network  # noqa: F401 - fixtures
from tests.kubelet.images.docker_registry import HTPASSWD, PRIVATE, busybox_image, push, serving

pytestmark = [pytest.mark.root, pytest.mark.binary("docker-registry"), pytest.mark.binary("busybox")]


@pytest.fixture
async def registry(own_network: None, tmp_path: Path) -> AsyncIterator[str]:  # noqa: F811
    """Start a registry and provide its address."""
    async with serving(tmp_path):
        yield "127.0.0.1:5000"


async def test_an_image_from_a_real_registry_runs(registry: str, native: Node) -> None:  # noqa: F811
    await push(registry, "team/box", "1.0", busybox_image())
    image = f"{registry}/team/box:1.0"
    assert await native.images.image_status(image) is None
    id = await native.images.pull_image(image)
    status = await native.images.image_status(image)
    assert status is not None
    assert (status.id, status.repo_tags, status.user) == (id, [image], "app")
    sandbox = await native.sandbox()
    assert await native.output(sandbox, "", image=image, command=[]) == "hello from the image"
    shell = ["/bin/busybox id -u; /bin/busybox ls /etc; echo $HOME; (echo x > /tmp-file) 2>/dev/null || echo denied"]
    said = await native.output(sandbox, "", image=image, command=[], args=shell)
    assert said.split() == ["1000", "hostname", "hosts", "passwd", "resolv.conf", "/srv", "denied"]
    root = SecurityContext(run_as_user=0)
    assert await native.output(sandbox, "", image=image, command=[], args=["/bin/busybox id -u"], security=root) == "0"


async def test_pull_through_a_mirror_uses_its_own_ca_and_credentials(
    own_network: None,  # noqa: F811
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The files are those that containerd and ``docker login`` have."""
    monkeypatch.setenv("HOME", str(tmp_path))
    pki = Pki(tmp_path)
    pki.authority("ca", "a private authority")
    pki.ensure(Request("server", "registry", sans=("127.0.0.1",), server=True))
    (tmp_path / "htpasswd").write_text(HTPASSWD)
    tls = f", tls: {{certificate: {pki.certificate('server')}, key: {pki.key('server')}}}"
    trusting = ssl.create_default_context(cafile=str(pki.certificate("ca")))
    async with serving(tmp_path, PRIVATE, tls):
        image = busybox_image()
        await push("127.0.0.1:5000", "team/box", "1.0", image, verify=trusting, auth=("me", "secret"))
        store, name = ImageStore(str(tmp_path / "store")), "registry.invalid/team/box:1.0"
        settings = tmp_path / ".config/docker/certs.d/registry.invalid"
        settings.mkdir(parents=True)
        mirror = '[host."https://127.0.0.1:5000"]\ncapabilities = ["pull", "resolve"]\n'
        for told in ("", mirror, f'{mirror}ca = "{pki.certificate("ca")}"\n'):
            (settings / "hosts.toml").write_text(told)
            with pytest.raises(RuntimeServiceError, match=r"failed to do request to registry registry\.invalid"):
                await store.pull(name)
        login = {"auths": {"127.0.0.1:5000": {"auth": base64.b64encode(b"me:secret").decode()}}}
        (tmp_path / ".docker").mkdir()
        (tmp_path / ".docker/config.json").write_text(json.dumps(login))
        assert await store.pull(name) == image.config_digest
        assert store.image(name)
