"""The links in a node's /var/log/containers."""

import os
from pathlib import Path

from minik8s.kubelet.kuberuntime import loglinks
from minik8s.kubelet.layout import Layout
from tests.kubelet.conftest import Node
from tests.kubelet.making import pod, run


async def test_link_lasts_as_long_as_its_container(node: Node) -> None:
    kubelet = await node.start()
    await node.create("web")
    about = (await node.running("web"))["metadata"]
    [link] = await node.until("a link", lambda: list(kubelet.layout.log_links.iterdir()))
    assert link.name == f"web_{about['namespace']}_c-{next(iter(node.runtime.containers))}.log"
    assert link.readlink() == Path(f"/var/log/pods/{about['namespace']}_web_{about['uid']}/c/0.log")
    await node.delete("web")
    await node.until("no link", lambda: not link.is_symlink())


def test_sync_adds_missing_links_and_removes_only_its_own(tmp_path: Path) -> None:
    layout = Layout(str(tmp_path))
    layout.make()
    loglinks.add(layout, run(pod(name="gone")))
    (layout.log_links / "positions.db").touch()
    (layout.log_links / "other.log").symlink_to("/var/log/other.log")
    loglinks.sync(layout, [run(pod(name="x" * 253)), run(pod(), restarts=2)])
    assert sorted(os.listdir(layout.log_links)) == [
        "other.log",
        "positions.db",
        "web_default_c-c-2.log",
        "x" * 251 + ".log",
    ]


def test_a_name_is_cut_to_what_the_file_system_takes(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(os, "pathconf", lambda path, name: 143)
    layout = Layout(str(tmp_path))
    layout.make()
    container = run(pod(name="x" * 80))
    container.id = "f" * 64
    loglinks.add(layout, container)
    assert [len(name) for name in os.listdir(layout.log_links)] == [143]
    loglinks.remove(layout, container)
    assert not os.listdir(layout.log_links)
