"""Runs ``ipvsadm`` in this process's network namespace."""

import shutil
from collections.abc import Sequence
from ipaddress import ip_address

from minik8s.componentbase.tracing import tracehooks
from minik8s.proxy.ipvs.servers import Place, Programmed
from minik8s.proxy.program import Program, ProgramError
from minik8s.proxy.service import PROTOCOLS
from minik8s.util.host import programs


class IpvsError(ProgramError):
    pass


class Ipvsadm(Program):
    refusal = IpvsError

    async def why_unusable(self) -> str | None:
        """Return the reason why IPVS cannot be used here, or None if it can. ``ipvsadm`` loads the kernel's module."""
        if shutil.which("ipvsadm") is None:
            return "there is no ipvsadm (Debian: apt install ipvsadm)"
        try:
            await self._run("ipvsadm", "--list", "--timeout")
        except IpvsError as error:
            return f"IPVS needs root, and a kernel with the module ip_vs: {error}"
        return None

    async def servers(self, family: int) -> dict[Place, Programmed]:
        return parse(await self._run("ipvsadm", "--list", "--numeric"), family)

    async def write(self, commands: Sequence[str]) -> None:
        """Run the commands one by one. Raises IpvsError if any has failed."""
        if not commands:
            return
        with tracehooks.span("ipvsadm", "", __name__, "client") as span:
            if span is not None:
                span.summary = f"{len(commands)} commands"
                span.attributes["rules"] = list(commands)
            text = "\n".join([*commands, ""])
            result = await programs.run_async(
                [*self._prefix, "ipvsadm", "--restore"], stdin=text.encode(), timeout=None
            )
        if result.code or result.errors:  # the exit code is only that of the last command
            raise IpvsError("ipvsadm --restore: " + "; ".join(dict.fromkeys(result.errors.splitlines())))

    async def set_timeouts(self, tcp: float, tcp_fin: float, udp: float) -> None:
        """Set the seconds after which idle connections are forgotten. 0 leaves one as it is."""
        await self._run("ipvsadm", "--set", *(str(int(seconds)) for seconds in (tcp, tcp_fin, udp)))


def parse(listing: str, family: int) -> dict[Place, Programmed]:
    """Return the virtual servers of one IP family in the output of ``ipvsadm --list --numeric``."""
    servers: dict[Place, Programmed] = {}
    server = None
    for line in listing.splitlines():
        match line.split():
            case [protocol, address, scheduler, *flags] if protocol.lower() in PROTOCOLS:
                host, _, port = address.rpartition(":")
                ip = ip_address(host.strip("[]"))
                affinity = int(flags[flags.index("persistent") + 1]) if "persistent" in flags else 0
                server = Programmed(scheduler, affinity)
                if ip.version == family:
                    servers[Place(str(ip), protocol.lower(), int(port))] = server
            case ["->", address, _, weight, active, inactive] if server:
                (server.draining if weight == "0" else server.active).add(address)
                if active == inactive == "0":
                    server.idle.add(address)
            case _:  # a heading, or a server that is chosen by a firewall mark
                server = None
    return servers
