"""Measures and frees a project's volumes from its ``admin`` container, since a full disk has no room for a new one.

``admin`` may have an earlier release's image, so it runs only the system's programs.
"""

import os
from pathlib import Path
from typing import Any

from minik8s.cluster.providers.compose.containers import PROJECT
from minik8s.cluster.providers.compose.project import Container, Project, mount_at
from minik8s.cluster.providers.usage import Kind, Room, Usage, Use
from minik8s.util.host import ballast

_PODS = Path("/pods")
#: A directory may be missing, or change meanwhile.
_DU = 'du -s -x -B1 --null -- "$@" /pods/*/local-volumes/* 2>/dev/null; true'


def usage(project: Project, admin: Container, members: list[Container], nodes: list[str]) -> Usage:
    """Measure what the cluster keeps in the engine. All nodes see all of ``/pods``."""
    uses = [
        Use(Kind.LOGS, [_PODS / node / "logs" for node in nodes], nodes[0]),
        Use(Kind.PODS, [_PODS / node / "pods" for node in nodes]),
        Use(Kind.STORE, _data_directories(project, admin, members)),
    ]
    output = project.execute(admin, "sh", "-c", _DU, "sh", *(str(path) for use in uses for path in use.paths))
    records = (record.split("\t", 1) for record in os.fsdecode(output).split("\0") if record)
    sizes = {Path(path): int(size) for size, path in records}
    for path in sizes:
        if path.parent.name == "local-volumes":
            owner = path.parents[1].name
            uses.append(Use(Kind.VOLUME, [path], owner if owner in nodes else nodes[0]))
    for use in uses:
        use.paths = [path for path in use.paths if path in sizes]
        use.size = sum(sizes[path] for path in use.paths)
    uses.append(Use(Kind.ENGINE_IMAGES, [], size=_images_size(project)))
    numbers = project.execute(admin, "stat", "--file-system", "--format=%S %a %b %d %c", str(_PODS))
    block_size, free_blocks, blocks, free_inodes, inodes = map(int, numbers.split())
    room = Room(free_blocks * block_size, blocks * block_size, free_inodes, inodes)
    return Usage("the disk of Docker's volumes", room, uses)


def release_ballast(project: Project, admin: Container, members: list[Container]) -> None:
    files = [str(ballast.path(directory)) for directory in _data_directories(project, admin, members)]
    project.execute(admin, "rm", "-f", "--", *files)


def _data_directories(project: Project, admin: Container, members: list[Container]) -> list[Path]:
    """Return the paths by which ``admin`` reaches the members' volumes, also while a full disk stops the members.

    They lead through the root of its parent process, which is the engine's.
    """
    parent = int(project.execute(admin, "sed", "-n", "s/^PPid://p", f"/proc/{admin['State']['Pid']}/status"))
    return [Path(f"/proc/{parent}/root{mount_at(member, '/data')['Source']}") for member in members]


def volumes_size(project: Project) -> int:
    """Return the bytes in a project's volumes, by the engine's measurement, which needs no running container."""
    sizes = _engine_usage(project, "volume")
    volumes = (sizes.get("VolumeUsage") or {}).get("Items") or sizes.get("Volumes") or ()  # before API 1.52
    own = (volume for volume in volumes if (volume.get("Labels") or {}).get(PROJECT) == project.name)
    return sum(max(volume["UsageData"]["Size"], 0) for volume in own)


def _engine_usage(project: Project, kind: str) -> dict[str, Any]:
    with project.engine() as api:  # its df() would measure every kind
        url = f"{api.base_url}/v{api.api_version}/system/df"
        response = api.get(url, params={"type": kind, "verbose": "true"}, timeout=api.timeout)
    response.raise_for_status()  # an OSError
    return dict(response.json())


def _images_size(project: Project) -> int:
    sizes = _engine_usage(project, "image")
    return int((sizes.get("ImageUsage") or {}).get("TotalSize") or sizes.get("LayersSize") or 0)  # before API 1.52
