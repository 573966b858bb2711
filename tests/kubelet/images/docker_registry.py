"""Runs Docker's registry, and pushes images to it."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import httpx

from tests.kubelet.images.registry_server import BuiltImage, build, tar_of
from tests.waiting import connected

CONFIG = """
version: 0.1
storage: {{filesystem: {{rootdirectory: {root}}}}}
http: {{addr: "127.0.0.1:{port}"{tls}}}
log: {{level: error, accesslog: {{disabled: true}}}}
"""
# Over TLS, for who knows the password.
PRIVATE = """
auth: {{htpasswd: {{realm: private, path: {folder}/htpasswd}}}}
"""


@asynccontextmanager
async def serving(folder: Path, more: str = "", tls: str = "", port: int = 5000) -> AsyncIterator[None]:
    """Run a registry on 127.0.0.1:5000 in the test's network namespace, where the port is free."""
    from minik8s.util.linux.rtnetlink import Rtnetlink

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


HTPASSWD = "me:$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a\n"  # secret
