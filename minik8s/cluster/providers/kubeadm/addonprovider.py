"""The provider of a cluster whose components are the supervisor's processes, and whose add-ons run in pods."""

import asyncio
from typing import override

from minik8s.cluster.deadline import Deadline
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.kubeadm import addons
from minik8s.cluster.providers.supervisor.provider import SupervisedProvider
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import Client


class AddonPodsProvider(SupervisedProvider):
    def __init__(self, home: Home, spec: Spec) -> None:
        super().__init__(home, spec)
        self.addons = addons.Addons(spec, home)

    @override
    async def install_addons(self, client: Client, progress: Progress) -> None:
        await addons.install(self.addons.objects(), client, progress)

    @override
    async def await_addons(
        self, client: Client, began: float, alive: set[str], deadline: Deadline, progress: Progress
    ) -> None:
        await self.addons.await_pods(client, began, alive, deadline, progress)

    @override
    def upgrade(self, progress: Progress, timeout: float) -> None:
        self.upgrade_components(progress, timeout)
        asyncio.run(self.addons.restart(progress))

    def upgrade_components(self, progress: Progress, timeout: float) -> None:
        super().upgrade(progress, timeout)
