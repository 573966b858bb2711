"""Gives a Compose cluster's components another version, other flags or other keys."""

import asyncio
import contextlib
from functools import partial
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.planning import compose as plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import rollout
from minik8s.cluster.providers.compose import files, toolbox
from minik8s.cluster.providers.compose.containers import SERVICE
from minik8s.cluster.providers.compose.edits import CommandEdits
from minik8s.cluster.providers.compose.parts.nodes import ComposeNodes
from minik8s.cluster.providers.orchestration import Edits
from minik8s.util.host import statefile


class ComposeChanges(ComposeNodes):
    def upgrade(self, progress: Progress, timeout: float) -> None:
        self.install(progress)
        components = self._components()
        if "apiserver-lb" not in components:  # its published ports move to other services
            raise ClusterError("this version's services differ, and are replaced together: run docker compose up -d")
        self._issue_credentials()
        for name, container in components.items():
            service = container["Config"]["Labels"][SERVICE]
            services = plan.services_of(service) if name.startswith("kubelet-") else [service]
            self.project.compose("up", "--detach", "--no-deps", *services)
            probe = partial(asyncio.to_thread, self._health_of, name)
            asyncio.run(rollout.await_healthy(name, probe, f"mk8s logs {name}", progress, timeout))
            progress.done(f"{name} runs {self.project.variables['MK8S_IMAGE']}")
        self.project.compose("up", "--detach", "--no-recreate", "--wait")

    def edits(self, facts: dict[str, Any], progress: Progress) -> Edits:
        return CommandEdits(self.project, facts, progress, is_clone=self.is_clone)

    def write_flags(self) -> contextlib.ExitStack:
        undo = contextlib.ExitStack()
        if self.spec.config.gives_flags:
            file = self.project.directory / files.CONTROL_PLANE
            undo.callback(statefile.write, file, file.read_bytes())
            files.write_control_plane(self.project.directory, self.spec)
        return undo

    def distribute_credentials(self) -> None:
        """In the toolbox, hand the CAs to the service ``pki``, which issues the certificates at the next start."""
        if self.is_beside_data:
            toolbox.copy_authorities(self.home.pki, toolbox.PKI)
