"""Gives an engine's container the machine's programs, without the files among them that not every user may read."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path

from minik8s.kubelet.cri.shim import private
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.images import host, hostimage
from minik8s.kubelet.images.hostimage import within


async def mounts(volumes: Sequence[Mount], excluded: Sequence[str], state_dir: Path, *, recursive: bool) -> list[Mount]:
    """Return :func:`hostimage.program_mounts`, and then mounts that cover what is private in them.

    Those are of an empty file and an empty directory, which are made in ``state_dir``.
    """
    found = await asyncio.to_thread(private.find, host.programs(), host.listings_directory(str(state_dir)))
    paths = [path for path in found if os.path.lexists(path)]
    targets = hostimage.mount_targets(volumes)
    with_volume = [path for path in paths if any(within(target, [path]) for target in set(targets) - {path})]
    binds = hostimage.program_mounts(volumes, [*excluded, *with_volume], recursive=recursive)
    binds = [bind for bind in binds if not within(bind.host_path, paths)]
    masks = []
    for path in paths:
        for bind in binds:  # one that stands for a link shows the path at another place
            target = bind.container_path + path.removeprefix(bind.host_path)
            if within(path, [bind.host_path]) and not within(target, targets):
                masks.append(Mount(target, _empty(state_dir, is_directory=os.path.isdir(path)), readonly=True))
    return [*binds, *masks]


def _empty(state_dir: Path, *, is_directory: bool) -> str:
    path = state_dir / ("empty-directory" if is_directory else "empty-file")
    if is_directory:
        path.mkdir(exist_ok=True)
    else:
        path.touch()
    return str(path)
