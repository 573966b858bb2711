"""Reaches a Compose cluster's store and keys, which are in volumes."""

import os
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import disk, files, toolbox
from minik8s.cluster.providers.compose.parts.handle import ComposeHandle
from minik8s.cluster.providers.compose.project import Container
from minik8s.cluster.providers.interface import Member
from minik8s.cluster.providers.usage import Usage
from minik8s.cluster.state.selection import TOOLBOX_VARIABLE


class ComposeData(ComposeHandle):
    @property
    def is_beside_data(self) -> bool:
        return TOOLBOX_VARIABLE in os.environ

    def run_beside_data(self, arguments: list[str], *, output: Path | None = None) -> int | None:
        if self.is_beside_data:
            return None
        code = toolbox.run(self.project, self.spec, ["mk8s", *arguments], output=output)
        if output and code == 0 and self.project.is_inside:  # or only root could read it in the clone
            os.chown(output, output.parent.stat().st_uid, output.parent.stat().st_gid, follow_symlinks=False)
        return code

    def take_file(self, path: Path, target: Path) -> bool:
        if target.is_relative_to(self.home.path) and not self.home.has_directory():  # it stays in the volume
            return False
        inner = f'"$MK8S_HOME"/{path.relative_to(self.home.path.parent)}'
        command = ["sh", "-c", f'test -e {inner} && mv {inner} "$0"']
        target.parent.mkdir(mode=0o700, exist_ok=True)
        return toolbox.run(self.project, self.spec, command, output=target) == 0

    def make_room(self) -> None:
        if not self.is_beside_data and self.disk_problem():
            disk.release_ballast(self.project, self._alive("admin"), self._member_containers())

    def usage_elsewhere(self) -> Usage:
        return disk.usage(self.project, self._alive("admin"), self._member_containers(), self.spec.node_names)

    def _member_containers(self) -> list[Container]:
        return [container for name, container in self._components().items() if name in self.spec.members]

    def current_image(self, progress: Progress) -> str:
        """Return the image of this code, which is built if need be; empty for a clone, whose user builds it."""
        return "" if self.is_clone else files.ensure_image(self.project, progress)

    def members(self) -> dict[str, Member]:
        if not self.is_beside_data:
            raise ClusterError("under Compose the store is not published: use mk8s snapshot and mk8s store")
        names = self.spec.members
        return {
            name: Member(name, f"https://{name}:2379", f"https://{name}:2380", self.home.etcd(name)) for name in names
        }
