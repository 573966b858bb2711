"""Feeds the enforcer, and lists the chains that it left."""

from minik8s.apimachinery.meta import Object
from minik8s.proxy.iptables import Iptables


class Listed:
    """A minimal fake informer for the enforcer."""

    def __init__(self) -> None:
        self.objects: list[Object] = []

    def list(self) -> list[Object]:
        return self.objects


async def chains_left() -> set[str]:
    return {name for name in (await Iptables().save()).chains.get("mangle", ()) if name.startswith("MK8S")}
