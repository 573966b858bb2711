"""Tests of ``/logs/``, which serves the node's log directory and nothing outside it."""

import os

from tests.kubelet.conftest import Node
from tests.kubelet.server.client import KubeletClient


async def test_node_log_directory_can_be_browsed(node: Node) -> None:
    kubelet = await node.start()
    client, folder = KubeletClient(node), kubelet.layout.logs.parent
    (folder / "a&b <i>").mkdir()
    (folder / "a&b <i>" / "some.log").write_text("line\n" * 50_000)
    code, page = await client.get("/logs/")
    assert code == 200
    assert '<a href="./pods/">pods/</a>\n' in page
    assert '<a href="./a%26b%20%3Ci%3E/">a&amp;b &lt;i&gt;/</a>\n' in page
    assert (await client.get("/logs/a%26b%20%3Ci%3E"))[0] == 301
    assert await client.get("/logs/a%26b%20%3Ci%3E/some.log") == (200, "line\n" * 50_000)


async def test_paths_outside_the_node_log_directory_are_not_served(node: Node) -> None:
    kubelet = await node.start()
    client, folder = KubeletClient(node), kubelet.layout.logs.parent
    (folder / "link").symlink_to("/etc")
    os.mkfifo(folder / "pipe")
    for path in ("..", "../", "pods/../../", "%2e%2e/", "..%2f", "/etc/", "link/", "link/hostname", "none", "pipe"):
        assert await client.get(f"/logs/{path}") == (404, "404 page not found\n"), path
