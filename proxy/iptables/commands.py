"""Runs the iptables or ip6tables commands in this process's network namespace. Upstream: ``pkg/util/iptables``.

All rules are written by one ``iptables-restore --noflush``, which is atomic and leaves foreign chains alone.
Without the machine's root, long input takes several, and each chain changes atomically.
"""

import contextlib
import shlex
import shutil
from dataclasses import dataclass
from pathlib import Path

from minik8s.componentbase.tracing import tracehooks
from minik8s.proxy import metrics
from minik8s.proxy.iptables import chains
from minik8s.proxy.program import Program, ProgramError
from minik8s.util.linux import xtables

# Seconds to wait for the xtables lock.
_WAIT = ("-w", "5")
_ROUTE_LOCALNET = Path("/proc/sys/net/ipv4/conf/all/route_localnet")
_NEW = "-m conntrack --ctstate NEW"


class IptablesError(ProgramError):
    pass


@dataclass(frozen=True, slots=True)
class Jump:
    """A rule that jumps from a built-in chain to one of the proxy's chains."""

    table: str
    source: str
    target: str
    comment: str = ""
    match: str = ""

    @property
    def rule(self) -> str:
        comment = f'-m comment --comment "{self.comment}"' if self.comment else ""
        return " ".join(part for part in (self.source, self.match, comment, "-j", self.target) if part)


_SERVICE_PORTALS = "kubernetes service portals"
_EXTERNAL_PORTALS = "kubernetes externally-visible service portals"
_BALANCER_FIREWALL = "kubernetes load balancer firewall"

#: In the order in which they are prepended.
JUMPS = (
    Jump("filter", "INPUT", chains.EXTERNAL_SERVICES, _EXTERNAL_PORTALS, _NEW),
    Jump("filter", "FORWARD", chains.EXTERNAL_SERVICES, _EXTERNAL_PORTALS, _NEW),
    Jump("filter", "INPUT", chains.NODE_PORTS, "kubernetes health check service ports"),
    Jump("filter", "FORWARD", chains.SERVICES, _SERVICE_PORTALS, _NEW),
    Jump("filter", "OUTPUT", chains.SERVICES, _SERVICE_PORTALS, _NEW),
    Jump("filter", "FORWARD", chains.FORWARD, "kubernetes forwarding rules"),
    Jump("filter", "INPUT", chains.PROXY_FIREWALL, _BALANCER_FIREWALL, _NEW),
    Jump("filter", "OUTPUT", chains.PROXY_FIREWALL, _BALANCER_FIREWALL, _NEW),
    Jump("filter", "FORWARD", chains.PROXY_FIREWALL, _BALANCER_FIREWALL, _NEW),
    Jump("filter", "INPUT", chains.FIREWALL),
    Jump("filter", "OUTPUT", chains.FIREWALL),
    Jump("nat", "OUTPUT", chains.SERVICES, _SERVICE_PORTALS),
    Jump("nat", "PREROUTING", chains.SERVICES, _SERVICE_PORTALS),
    Jump("nat", "POSTROUTING", chains.POSTROUTING, "kubernetes postrouting rules"),
)
_TABLES = ("filter", "nat")
#: A staging chain that a crash has left then counts as a stale port's or pod's, and is deleted like one.
#: In ``filter``, which has no such chains, it stays until the clean-up.
_STAGING_PREFIXES = {"filter": "KUBE-SVC-", "nat": "KUBE-SVC-", "mangle": "MK8S-POD-"}


@dataclass(slots=True)
class Tables:
    """Parsed ``iptables-save`` output: chains and rules by table."""

    chains: dict[str, set[str]]
    rules: dict[str, list[str]]

    @classmethod
    def parse(cls, saved: str) -> "Tables":
        tables = cls({name: set() for name in _TABLES}, {name: [] for name in _TABLES})
        table = ""
        for line in saved.splitlines():
            if line.startswith("*"):
                table = line[1:].strip()
                tables.chains.setdefault(table, set())
                tables.rules.setdefault(table, [])
            elif line.startswith(":"):
                tables.chains[table].add(line[1:].split(" ", 1)[0])
            elif line.startswith("-A "):
                tables.rules[table].append(line)
        return tables

    def has(self, jump: Jump) -> bool:
        """Return whether the jump's source chain has a rule that jumps to its target."""
        head = f"-A {jump.source} "
        tail = f"-j {jump.target}"
        return any(rule.startswith(head) and rule.endswith(tail) for rule in self.rules[jump.table])

    def port_chains(self) -> set[str]:
        """Return the names of the per-port and per-endpoint chains."""
        return {name for name in self.chains["nat"] if name.startswith(chains.PORT_PREFIXES)}


class Iptables(Program):
    """Runs the iptables commands of one IP family, 4 or 6."""

    refusal = IptablesError

    def __init__(self, prefix: tuple[str, ...] = (), family: int = 4) -> None:
        super().__init__(prefix)
        self._program = "iptables" if family == 4 else "ip6tables"

    async def why_unusable(self) -> str | None:
        """Return the reason why iptables cannot be used here, or None if it can."""
        for program in (self._program, f"{self._program}-save", f"{self._program}-restore"):
            if shutil.which(program) is None:
                return f"there is no {program} (Debian: apt install iptables)"
        try:
            await self._run(self._program, *_WAIT, "-t", "nat", "-S", "OUTPUT")
        except IptablesError as error:
            return str(error)
        return None

    async def save(self) -> Tables:
        return Tables.parse(await self._run(f"{self._program}-save"))

    async def restore(self, text: str) -> None:
        """Apply ``iptables-restore`` input, without flushing other chains. Raises IptablesError."""
        try:
            with tracehooks.span("iptables-restore", "", __name__, "client") as span:
                if span is not None:
                    rules = [line for line in text.splitlines() if line.startswith("-A ")]
                    span.summary = f"{len(rules)} rules"
                    span.attributes["rules"] = rules
                for transaction in xtables.transactions(text, _STAGING_PREFIXES):
                    await self._run(f"{self._program}-restore", *_WAIT, "--noflush", stdin=transaction)
        except IptablesError:
            metrics.restore_failures.inc()
            raise

    async def canary_alive(self) -> bool:
        """Return whether the canary chains exist. If not, the tables were flushed and all rules must be rewritten."""
        for table in _TABLES:
            try:
                await self._run(self._program, *_WAIT, "-t", table, "-S", chains.CANARY)
            except IptablesError:
                return False
        return True

    async def has(self, table: str, rule: str) -> bool:
        """Return whether a rule exists in ``table``. ``rule`` starts with the chain's name."""
        try:
            await self._run(self._program, *_WAIT, "-t", table, "-C", *shlex.split(rule))
        except IptablesError:
            return False
        return True

    async def clean_up(self) -> bool:
        """Remove all of the proxy's chains and jumps; return whether there were any."""
        text = cleanup_input(await self.save())
        if text:
            await self.restore(text)
        return bool(text)


def with_jumps(restore_input: str, tables: Tables) -> str:
    """Return the ``iptables-restore`` input of a full sync, extended by the canary chains, which reveal a later flush,
    and by those jumps from built-in chains that the current ``tables`` lack.
    """
    lines = []
    table = ""
    for line in restore_input.splitlines():
        if line.startswith("*"):
            table = line[1:]
        if line == "COMMIT":
            lines += [f"-I {jump.rule}" for jump in JUMPS if jump.table == table and not tables.has(jump)]
        lines.append(line)
        if line.startswith("*"):
            lines.append(f":{chains.CANARY} - [0:0]")
    return "\n".join([*lines, ""])


def cleanup_input(tables: Tables) -> str:
    """Return the ``iptables-restore --noflush`` input that removes all of the proxy's chains and jumps."""
    lines = []
    for table in _TABLES:
        ours = sorted(name for name in tables.chains[table] if _is_ours(name))
        jumps = ["-D" + rule.removeprefix("-A") for rule in tables.rules[table] if _jumps_into_ours(rule)]
        if ours or jumps:
            flushes = [f":{name} - [0:0]" for name in ours]
            deletions = [f"-X {name}" for name in ours]
            lines += [f"*{table}", *flushes, *jumps, *deletions, "COMMIT"]
    return "\n".join([*lines, ""]) if lines else ""


def _jumps_into_ours(rule: str) -> bool:
    """Return whether a saved rule jumps from a foreign chain to one of the proxy's."""
    source = rule.split(" ", 2)[1]
    target = rule.rpartition("-j ")[2]
    return not _is_ours(source) and _is_ours(target)


def _is_ours(chain: str) -> bool:
    return chain in _SHARED or chain.startswith(chains.PORT_PREFIXES)


_SHARED: frozenset[str] = frozenset({jump.target for jump in JUMPS} | {chains.MARK_MASQ, chains.CANARY})


def allow_localhost_node_ports() -> str | None:
    """Enable ``route_localnet``, so that NodePorts work on 127.0.0.1. Return an error message, or None."""
    try:
        if _ROUTE_LOCALNET.read_text().strip() != "1":
            _ROUTE_LOCALNET.write_text("1")
    except OSError as error:
        return f"{_ROUTE_LOCALNET}: {error.strerror}"
    return None


def forbid_localhost_node_ports() -> None:
    """Disable ``route_localnet``: without the proxy's rules it exposes 127.0.0.1 to neighbouring hosts."""
    with contextlib.suppress(OSError):
        if _ROUTE_LOCALNET.read_text().strip() != "0":
            _ROUTE_LOCALNET.write_text("0")
