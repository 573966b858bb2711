"""Masquerades pod traffic that leaves the cluster; pod-to-pod traffic keeps its source address."""

from minik8s.kubelet.network import iptables, nftables, restoration

CHAIN = "MK8S-MASQ"


def rules(pod_cidr: str, exempt: list[str]) -> list[str]:
    """Return the masquerade rules for traffic from ``pod_cidr``; destinations in ``exempt`` are not masqueraded."""
    exemptions = [f"-d {network} -j RETURN" for network in sorted({pod_cidr, *exempt})]
    if ":" in pod_cidr:
        return [f"! -s {pod_cidr} -j RETURN", *exemptions, "-d ff00::/8 -j RETURN", "-j MASQUERADE"]
    # hostPort traffic from 127.0.0.1 needs SNAT too, so that replies return.
    local = "-s 127.0.0.0/8 ! -o lo -j MASQUERADE"
    return [local, f"! -s {pod_cidr} -j RETURN", *exemptions, "-d 224.0.0.0/4 -j RETURN", "-j MASQUERADE"]


class Masquerade:
    """Syncs the masquerade rules of one IP ``version``, skipping iptables when nothing changed and they are there."""

    def __init__(self, version: int = 4) -> None:
        self._version = version
        self._written: list[str] | None = None
        self._hooked = False
        self._canary = restoration.Canary(restoration.MASQUERADE_TABLE, "POSTROUTING", CHAIN, version)

    async def sync(self, pod_cidr: str, exempt: list[str]) -> None:
        """Masquerade traffic from ``pod_cidr`` to all but the ``exempt`` networks. Without iptables, use nftables."""
        desired = rules(pod_cidr, exempt)
        if self._written is not None and await self._canary.is_lost():
            self._written = None
            self._hooked = False
        if desired == self._written:
            return
        if not await iptables.attempt(lambda: self._write(desired)):
            nftables.masquerade(pod_cidr, exempt)
        self._written = desired

    async def _write(self, desired: list[str]) -> None:
        await iptables.replace_chain("nat", CHAIN, desired, self._version)
        if not self._hooked:
            comment = ("-m", "comment", "--comment", "minik8s pods to the outside")
            await iptables.ensure_rule("nat", "POSTROUTING", *comment, "-j", CHAIN, version=self._version)
            self._hooked = True
