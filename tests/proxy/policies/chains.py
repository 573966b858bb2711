"""Feeds the enforcer, and lists the chains that it left."""

from minik8s.apimachinery.meta import Object
from minik8s.proxy.iptables.commands import Iptables
from minik8s.util.linux.nftables import Nftables


class Listed:
    """A minimal fake informer for the enforcer."""

    def __init__(self) -> None:
        self.objects: list[Object] = []

    def list(self) -> list[Object]:
        return self.objects


async def chains_left() -> set[str]:
    """Return the chains of both back ends."""
    with Nftables() as kernel:
        native = {chain.name for chain in kernel.chains() if chain.table == "mk8s-policies"}
    return native | {name for name in (await Iptables().save()).chains.get("mangle", ()) if name.startswith("MK8S")}
