"""Lets a cluster's bridge through firewalld, in its runtime configuration only.

A zone cannot be created at run time, and ``trusted`` is the one that forwards everything. It would also admit pods to
every port of the machine, so rich rules for the cluster's addresses accept its own ports and reject the rest. They come
last in the zone: a port that the owner adds to it is open.
"""

import shutil

from minik8s.cluster.host.firewall import packetfilter
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import programs
from minik8s.util.linux.nftables import Chain, Nftables

TABLE = "firewalld"
_ZONE = "--zone=trusted"
_ACCEPT_PRIORITY = 32766
_REJECT_PRIORITY = 32767


def _run(*arguments: str) -> programs.Result | None:
    """Run ``firewall-cmd`` on the zone. Return None if it is missing or fails."""
    if shutil.which("firewall-cmd") is None:
        return None
    result = programs.run(["firewall-cmd", _ZONE, *arguments], timeout=60)
    return None if result.code else result


def _log_prefix(spec: Spec) -> str:
    return f"{spec.bridge}-denied:"


def _rule_heads(spec: Spec, priority: int) -> list[str]:
    """Return the beginning of a rich rule for each of the cluster's networks, as firewalld prints it."""
    return [
        f'rule priority="{priority}" family="ipv{version}" source address="{network}"'
        for version in spec.families
        for network in packetfilter.networks(spec, version)
    ]


def admit(spec: Spec) -> bool:
    """Add the rich rules, and only then move the bridge to the zone. Return whether both have worked."""
    ports = packetfilter.own_ports(spec)
    heads = _rule_heads(spec, _ACCEPT_PRIORITY)
    rules = [f'{head} port port="{port}" protocol="tcp" accept' for head in heads for port in ports]
    log = f'log prefix="{_log_prefix(spec)}" level="debug" limit value="1/m"'
    rules += [f"{head} {log} reject" for head in _rule_heads(spec, _REJECT_PRIORITY)]
    return bool(_run(*(f"--add-rich-rule={rule}" for rule in rules)) and _run(f"--change-interface={spec.bridge}"))


def admits(netlink: Nftables, chain: Chain, spec: Spec) -> bool:
    """Return whether the table of ``chain`` has what :func:`admit` adds. A reload keeps only the bridge's zone."""
    return all(netlink.has_rule(chain.family, chain.table, "", name) for name in (spec.bridge, _log_prefix(spec)))


def revoke(spec: Spec) -> None:
    """Undo :func:`admit`, also for ports that the cluster no longer has."""
    _run(f"--remove-interface={spec.bridge}")
    heads = (*_rule_heads(spec, _ACCEPT_PRIORITY), *_rule_heads(spec, _REJECT_PRIORITY))
    listing = _run("--list-rich-rules")
    if listing and (ours := [rule for rule in listing.output.splitlines() if rule.startswith(heads)]):
        _run(*(f"--remove-rich-rule={rule}" for rule in ours))


def opening_command(port: int) -> str:
    """Return the command with which the owner opens a TCP port of the machine to pods."""
    return f"sudo firewall-cmd {_ZONE} --add-port={port}/tcp"
