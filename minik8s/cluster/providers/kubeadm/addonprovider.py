"""The provider of a cluster whose components are the supervisor's processes, and whose add-ons run in pods."""

import asyncio
from typing import TYPE_CHECKING

from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.supervisor.provider import SupervisedProvider

if TYPE_CHECKING:
    from minik8s.cluster.deadline import Deadline
    from minik8s.cluster.providers.kubeadm.addons import Addons
    from minik8s.kubeclient import Client


class AddonPodsProvider(SupervisedProvider):
    def addons(self) -> "Addons":
        from minik8s.cluster.providers.kubeadm import addons

        return addons.Addons(self.spec, self.home)

    async def install_addons(self, client: "Client", progress: Progress) -> None:
        from minik8s.cluster.providers.kubeadm import addons

        await addons.install(self.addons().objects(), client, progress)

    async def await_addons(
        self, client: "Client", began: float, alive: set[str], deadline: "Deadline", progress: Progress
    ) -> None:
        await self.addons().await_pods(client, began, alive, deadline, progress)

    def upgrade(self, progress: Progress, timeout: float) -> None:
        self.upgrade_components(progress, timeout)
        asyncio.run(self.addons().restart(progress))

    def upgrade_components(self, progress: Progress, timeout: float) -> None:
        super().upgrade(progress, timeout)
