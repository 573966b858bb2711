"""Renders what a node's pods allow as one iptables-restore input, without I/O.

The rules are in the ``mangle`` table, whose ``FORWARD`` chain runs before that of ``filter``, where Service rules
accept traffic. ``MK8S-POLICIES`` sees all forwarded packets: ``MK8S-EGRESS`` dispatches to the source pod's chain
and ``MK8S-INGRESS`` to the destination pod's. A pod's chain calls the chain of each policy that selects it, which
marks allowed packets; unmarked packets are dropped. Chains are named by a hash of their rules, so identical ones are
shared and a change writes only new chains.

A pod that is not in the rules yet can talk only to its node, since its policies are not known either.
"""

from base64 import b32encode
from collections.abc import Collection, Iterable, Iterator, Mapping

from minik8s.proxy.iptables.chains import DNS_POLICIES, DNS_POLICIES_JUMP, POLICIES, POLICIES_JUMP
from minik8s.proxy.policies import marks
from minik8s.proxy.policies.addresses import Range, everywhere, networks
from minik8s.proxy.policies.dns import PORT, QueryFilter
from minik8s.proxy.policies.selection import Allowed, PodIsolation

INGRESS = "MK8S-INGRESS"
EGRESS = "MK8S-EGRESS"
#: These two lead the packets that IPVS relays to ``POLICIES``.
_RECEIVED = "MK8S-RECEIVED"
_RELAYED = "MK8S-RELAYED"
SHARED = (POLICIES, EGRESS, INGRESS, _RECEIVED, _RELAYED)
#: The rules of built-in chains that jump to ours, by their target.
JUMPS = {
    POLICIES: POLICIES_JUMP,
    DNS_POLICIES: DNS_POLICIES_JUMP,
    _RECEIVED: f"INPUT -j {_RECEIVED}",
    _RELAYED: f"POSTROUTING -m mark --mark {marks.RECEIVED:#x}/{marks.RECEIVED:#x} -j {_RELAYED}",
}
#: The chains whose rules change under the same name.
_FIXED = (*SHARED, DNS_POLICIES)
POD_PREFIX = "MK8S-POD-"
POLICY_PREFIX = "MK8S-ALLOW-"
#: The kubelet's bridge, to which all pods attach unless CNI plugins provide the network.
PODS = "cbr0"
#: The most ports that ``-m multiport`` accepts; a range counts twice.
_MAX_MULTIPORT = 15

#: Chains by name, each a list of rules without ``-A NAME``.
type Chains = dict[str, list[str]]


def chains(verdicts: Mapping[str, PodIsolation], interface: str = PODS, family: int = 4) -> Chains:
    """Build all NetworkPolicy chains for one IP ``family``, and return their rules by chain name.

    ``verdicts`` maps the IP of each pod on this node to the traffic that its policies allow. ``interface`` is the
    pods' interface on the node; a trailing ``+`` is a wildcard.
    """
    egress_builder = _Direction("-d", _bits(marks.EGRESS_ALLOWED), family)
    ingress_builder = _Direction("-s", _bits(marks.INGRESS_ALLOWED), family)
    bits = 32 if family == 4 else 128
    icmp = "icmp" if family == 4 else "ipv6-icmp"
    egress = []
    ingress = []
    hairpins = []
    for ip, verdict in sorted(verdicts.items()):
        egress.append(f"-s {ip}/{bits} {egress_builder.target(verdict.egress)}")
        ingress.append(f"-d {ip}/{bits} {ingress_builder.target(verdict.ingress)}")
        if verdict.ingress is not None or verdict.egress is not None:
            # Allow hairpin traffic: a pod that calls itself through a Service.
            hairpins.append(f"-s {ip}/{bits} -d {ip}/{bits} -j RETURN")
    pod_chains = dict(sorted({**egress_builder.chains, **ingress_builder.chains}.items()))
    mark = marks.connection_mark([*pod_chains, *egress, *ingress])
    entry_rules = [
        "-m conntrack --ctdir REPLY -j RETURN",
        f"-p {icmp} -m conntrack --ctstate RELATED -j RETURN",
        f"-m connmark --mark {mark} -j RETURN",
        *hairpins,
        f"-i {interface} -j {EGRESS}",
        f"-m mark --mark {_bits(marks.FROM_POD)} -j {EGRESS}",
        f"-o {interface} -j {INGRESS}",
        f"-j CONNMARK --set-mark {mark}",
    ]
    return {
        POLICIES: entry_rules,
        EGRESS: [*egress, "-j DROP"],
        INGRESS: [*ingress, "-j DROP"],
        _RECEIVED: [
            f"-j MARK --set-xmark {_bits(marks.RECEIVED)}",
            f"-i {interface} -j MARK --set-xmark {_bits(marks.FROM_POD)}",
        ],
        # A tunnel's outer packet would inherit the marks.
        _RELAYED: [f"-j {POLICIES}", f"-j MARK --set-xmark 0x0/{marks.RECEIVED | marks.FROM_POD:#x}"],
        **pod_chains,
    }


def dns_rules(filters: Iterable[QueryFilter], interface: str) -> list[str]:
    """Return the rules of the chain that guards the node's DNS server."""
    rules = []
    for each in filters:
        query = f"-d {each.server}/32 -p {each.protocol} --dport {PORT}"
        rules += [f"-s {ip}/32 {query} -j {'RETURN' if each.is_allowlist else 'DROP'}" for ip in each.clients]
        if each.is_allowlist:
            rules.append(f"-i {interface} {query} -j DROP")
    return rules


def _bits(mark: int) -> str:
    return f"{mark:#x}/{mark:#x}"


class _Direction:
    """Builds the per-pod and per-policy chains for one direction, ingress or egress.

    ``peer`` is the iptables option that matches the other party's address: ``-s`` for ingress, ``-d`` for egress.
    ``mark`` is the packet mark that the chains set on allowed packets.
    """

    def __init__(self, peer: str, mark: str, family: int) -> None:
        self._peer = peer
        self._mark = mark
        self._family = family
        self._policy_chains: dict[int, str] = {}  # by id(): the pods of a policy share one Allowed
        self.chains: Chains = {}

    def target(self, policies: tuple[Allowed, ...] | None) -> str:
        """Return the iptables target for a pod that these policies select; None means that it is not isolated."""
        if policies is None:
            return "-j RETURN"
        policy_chains = sorted({self._policy(allowed) for allowed in policies if allowed})
        rules = [*(f"-j {name}" for name in policy_chains), f"-m mark --mark {self._mark} -j RETURN", "-j DROP"]
        return f"-g {self._chain(POD_PREFIX, rules)}"  # not -j: its RETURN goes to where we were called from

    def _policy(self, allowed: Allowed) -> str:
        if id(allowed) not in self._policy_chains:
            self._policy_chains[id(allowed)] = self._chain(POLICY_PREFIX, list(self._rules(allowed)))
        return self._policy_chains[id(allowed)]

    def _chain(self, prefix: str, rules: list[str]) -> str:
        """Add a chain that is named by the hash of its rules, and return the name."""
        name = prefix + b32encode(marks.digest(rules))[:16].decode()
        self.chains[name] = rules
        return name

    def _rules(self, allowed: Allowed) -> Iterator[str]:
        for (protocol, ports), ranges in allowed.items():
            anywhere = ranges == everywhere(self._family)
            addresses = [""] if anywhere else [f"{self._peer} {n} " for n in networks(ranges, self._family)]
            for match in _port_matches(protocol, ports):
                for address in addresses:
                    yield f"{address}{match}-j MARK --set-xmark {self._mark}"


def _port_matches(protocol: str, ports: Iterable[Range]) -> list[str]:
    """Return the iptables matches for a protocol and port ranges, in batches that ``multiport`` accepts."""
    if not protocol:
        return [""]
    batches: list[list[str]] = []
    room = 0
    for first, last in ports:
        needed = 1 if first == last else 2
        if needed > room:
            batches.append([])
            room = _MAX_MULTIPORT
        batches[-1].append(str(first) if first == last else f"{first}:{last}")
        room -= needed
    return [f"-p {protocol} -m multiport --dports {','.join(batch)} " for batch in batches] or [f"-p {protocol} "]


def is_ours(chain: str) -> bool:
    """Return whether a chain of the table ``mangle`` belongs to NetworkPolicies."""
    return chain in _FIXED or chain.startswith((POD_PREFIX, POLICY_PREFIX))


def _jumps(hooks: Collection[str], jump: bool, dns_jump: bool) -> list[str]:
    is_wanted = {POLICIES: jump, DNS_POLICIES: dns_jump}
    return [rule for chain, rule in JUMPS.items() if chain in hooks or is_wanted.get(chain)]


def restore_input(
    wanted: Chains,
    present: Collection[str],
    *,
    whole: bool = False,
    jump: bool = False,
    dns_jump: bool = False,
    hooks: Collection[str] = (),
) -> str:
    """Render the ``iptables-restore --noflush`` input that writes the ``wanted`` chains and deletes obsolete pod and
    policy chains.

    ``present`` names the chains already in the kernel. Pod and policy chains among them are rewritten only if
    ``whole`` is set. ``hooks`` names the chains whose :data:`JUMPS` to add. ``jump`` adds that to ``POLICIES``,
    and ``dns_jump`` that to ``DNS_POLICIES``.
    """
    written = {name: rules for name, rules in wanted.items() if whole or name in _FIXED or name not in present}
    stale = sorted(name for name in present if name.startswith((POD_PREFIX, POLICY_PREFIX)) and name not in wanted)
    lines = ["*mangle", *(f":{name} - [0:0]" for name in (*written, *stale))]
    for name, rules in written.items():
        lines += [f"-A {name} {rule}" for rule in rules]
    lines += [f"-A {rule}" for rule in _jumps(hooks, jump, dns_jump)]
    lines += [f"-X {name}" for name in stale]
    return "\n".join([*lines, "COMMIT", ""])


def removal_input(present: Collection[str], *, jump: bool, dns_jump: bool = False, hooks: Collection[str] = ()) -> str:
    """Render the input that removes all policy chains, and the jumps that :func:`restore_input` would add."""
    ours = sorted(filter(is_ours, present))
    declared = (f":{name} - [0:0]" for name in ours)
    unhooked = (f"-D {rule}" for rule in _jumps(hooks, jump, dns_jump))
    return "\n".join(("*mangle", *declared, *unhooked, *(f"-X {name}" for name in ours), "COMMIT", ""))
