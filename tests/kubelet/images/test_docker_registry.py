"""A real registry (Debian's docker-registry) and the native runtime: from push to a running container."""

import asyncio
import base64
import json
import os
import signal
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.criapi import RuntimeServiceError, SecurityContext
from tests.kubelet.cri.conftest import Node, native, own_network  # noqa: F401 - fixtures
from tests.kubelet.images.registry_server import BuiltImage, build, tar_of
from tests.waiting import connected

pytestmark = [pytest.mark.root, pytest.mark.binary("docker-registry"), pytest.mark.binary("busybox")]

CONFIG = """
version: 0.1
storage: {{filesystem: {{rootdirectory: {root}}}}}
http: {{addr: "127.0.0.1:{port}"{tls}}}
log: {{level: error}}
"""


# Over TLS, for who knows the password.
PRIVATE = """
auth: {{htpasswd: {{realm: private, path: {folder}/htpasswd}}}}
"""


@asynccontextmanager
async def serving(folder: Path, more: str = "", tls: str = "", port: int = 5000) -> AsyncIterator[None]:
    """Run a registry on 127.0.0.1:5000 in the test's network namespace, where the port is free."""
    from minik8s.componentbase.linux.rtnetlink import Rtnetlink

    with Rtnetlink() as netlink:
        loopback = netlink.link("lo")
        assert loopback is not None
        netlink.set_up(loopback.index)
    config = folder / "registry.yml"
    config.write_text((CONFIG + more).format(root=folder / "registry", port=port, folder=folder, tls=tls))
    process = await asyncio.create_subprocess_exec("docker-registry", "serve", str(config))
    try:
        _, writer = await connected("127.0.0.1", port)
        writer.close()
        yield
    finally:
        process.send_signal(signal.SIGTERM)
        await process.wait()


@pytest.fixture
async def registry(own_network: None, tmp_path: Path) -> AsyncIterator[str]:  # noqa: F811
    """Start a registry and provide its address."""
    async with serving(tmp_path):
        yield "127.0.0.1:5000"


async def push(address: str, repository: str, tag: str, image: BuiltImage, **how: Any) -> None:
    """``how`` is the client's."""
    base = f"{'https' if 'verify' in how else 'http'}://{address}/v2/{repository}"
    async with httpx.AsyncClient(**how) as client:
        for digest, data in image.blobs.items():
            started = await client.post(f"{base}/blobs/uploads/")
            location = httpx.URL(started.headers["location"])
            done = await client.put(location, params={**location.params, "digest": digest}, content=data)
            assert done.status_code == 201, done.text
        headers = {"Content-Type": image.media_type}
        done = await client.put(f"{base}/manifests/{tag}", content=image.manifest, headers=headers)
        assert done.status_code == 201, done.text


def busybox_image(**settings: Any) -> BuiltImage:
    binary = Path(os.path.realpath("/bin/busybox")).read_bytes()
    base = tar_of(
        ("bin", None),
        ("bin/busybox", binary),
        ("etc", None),
        ("etc/passwd", b"app:x:1000:1000::/srv:/bin/sh\n"),
        ("etc/motd", b"old\n"),
    )
    upper = tar_of(("etc/.wh.motd", b""), ("srv", None), ("srv/greeting", b"hello from the image\n"))
    shell = ["/bin/busybox", "sh", "-c"]
    config = {"Entrypoint": shell, "Cmd": ["/bin/busybox cat greeting"], "WorkingDir": "/srv", "User": "app"}
    return build([base, upper], config | settings)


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


HTPASSWD = "me:$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a\n"  # secret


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
