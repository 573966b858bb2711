"""Checks, creates and cleans up the iptables mode."""

import shutil
from typing import Any

from minik8s.kubeclient import InformerFactory
from minik8s.proxy.iptables import nfacct
from minik8s.proxy.iptables.commands import Iptables, forbid_localhost_node_ports
from minik8s.proxy.iptables.proxier import IptablesProxier
from minik8s.proxy.options import Options
from minik8s.proxy.rules import Settings
from minik8s.proxy.syncer import BaseProxier
from minik8s.proxy.tracker import ChangeTracker


class IptablesMode:
    """A :class:`proxy.modes.KernelMode`."""

    async def why_unusable(self, family: int) -> str | None:
        return await Iptables(family=family).why_unusable()

    def proxier(
        self, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options
    ) -> BaseProxier[Any]:
        proxier = IptablesProxier(tracker, settings)
        if settings.localhost_node_ports:
            proxier.set_up_counter = nfacct.set_up
        return proxier

    async def clean_up(self, family: int) -> None:
        if shutil.which("iptables") and await Iptables(family=family).clean_up() and family == 4:
            forbid_localhost_node_ports()
