"""Finds and deletes the nftables table that a mode has left. ``family`` is 4 or 6."""

from minik8s.util.linux.nftables import IP, IP6, Nftables

_FAMILIES = {4: IP, 6: IP6}


def has_table(name: str, family: int) -> bool:
    with Nftables() as kernel:
        return kernel.has_table(name, _FAMILIES[family])


def delete_table(name: str, family: int) -> None:
    with Nftables() as kernel:
        kernel.delete_table(name, _FAMILIES[family])
