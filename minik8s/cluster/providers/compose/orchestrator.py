"""What Compose makes of the options of ``up``, of a cluster file, and of a backup."""

from pathlib import Path
from typing import TYPE_CHECKING, Any, override

from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import provision
from minik8s.cluster.providers.compose.restore import ProjectRestore, ProjectVolumes
from minik8s.cluster.providers.orchestration import Orchestrator, Restore, Volumes
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

if TYPE_CHECKING:
    from minik8s.cluster.planning.config.schema import Cluster


class ComposeOrchestrator(Orchestrator):
    title = "Compose"
    provider = "compose"

    @override
    def is_possible(self, options: UpOptions) -> bool:
        return provision.is_possible(options)

    @override
    def desired_spec(self, options: UpOptions, home: Home, stored: Spec | None) -> Spec:
        return provision.desired_spec(options, home, stored)

    @override
    def configure(
        self, options: UpOptions, config: Cluster, folder: Path, *, has_image: bool
    ) -> tuple[UpOptions, list[str]]:
        from minik8s.cluster.providers.compose import clusterfile  # noqa: PLC0415 - pydantic is slow to import

        clusterfile.check(config, has_image=has_image)
        filled = clusterfile.filled(options, config, folder)
        if any(node.extraMounts for node in config.nodes or ()):
            return filled, ["under Compose, extraMounts only lead to the files that flags name: pods do not see them"]
        return filled, []

    @override
    def restore(self, file: Path, shape: dict[str, Any], home: Home, progress: Progress, *, replace: bool) -> Restore:
        return ProjectRestore(file, shape, home, progress, replace=replace)

    @override
    def volumes(self, home: Home) -> Volumes:
        return ProjectVolumes(home)
