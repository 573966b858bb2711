"""Checks, creates and cleans up the proxy modes that forward in the kernel.

A proxy removes the other modes' rules only after writing its own, so that switching modes causes no outage.
Each mode's folder has its class in ``mode.py``.
"""

import logging
from functools import partial
from typing import Any, Protocol

from minik8s.api import proxymodes
from minik8s.kubeclient import InformerFactory
from minik8s.proxy.iptables.commands import allow_localhost_node_ports
from minik8s.proxy.iptables.mode import IptablesMode
from minik8s.proxy.ipvs.mode import IpvsMode
from minik8s.proxy.nftables.mode import NftablesMode
from minik8s.proxy.options import Options
from minik8s.proxy.program import ProgramError
from minik8s.proxy.rules import Settings
from minik8s.proxy.syncer import BaseProxier
from minik8s.proxy.tracker import ChangeTracker

log = logging.getLogger(__name__)


class KernelMode(Protocol):
    """One way to forward Services in the kernel. ``family`` is 4 or 6."""

    async def why_unusable(self, family: int) -> str | None:
        """Return the reason why the mode cannot be used here, or None if it can. Changes nothing."""

    def proxier(
        self, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options
    ) -> BaseProxier[Any]:
        """Create the proxier. ``factory`` has not started yet, so the mode may add informers."""

    async def clean_up(self, family: int) -> None:
        """Remove what the mode has written. Raises ProgramError or OSError.

        Every proxy calls this for the other modes as it starts, also where their programs are not installed.
        """


_KERNEL_MODES: dict[str, KernelMode] = {
    proxymodes.IPTABLES.name: IptablesMode(),
    proxymodes.NFTABLES.name: NftablesMode(),
    proxymodes.IPVS.name: IpvsMode(),
}


async def why_unusable(mode: str, family: int) -> str | None:
    """Return the reason why this proxy mode cannot be used here, or None if it can."""
    return await _KERNEL_MODES[mode].why_unusable(family)


def proxier(
    mode: str, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options
) -> BaseProxier[Any]:
    """Create the proxier of a kernel mode. It removes the other modes' rules once it has written its own."""
    created = _KERNEL_MODES[mode].proxier(tracker, settings, factory, options)
    created.retire = partial(_retire_others, mode, settings)
    return created


async def clean_up(family: int) -> None:
    """Remove the Service rules of every mode. Raises ProgramError or OSError."""
    for mode in _KERNEL_MODES.values():
        await mode.clean_up(family)


async def _retire_others(own: str, settings: Settings) -> None:
    for name, mode in _KERNEL_MODES.items():
        if name == own:
            continue
        try:
            await mode.clean_up(settings.family)
        except (ProgramError, OSError) as error:
            log.warning("cannot remove the rules of the proxy mode %s: %s", name, error)
    if settings.localhost_node_ports:  # the clean-up of iptables has forbidden them
        allow_localhost_node_ports()
