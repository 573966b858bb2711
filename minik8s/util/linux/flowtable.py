"""Keeps each forwarded flow on its first next hop, whatever becomes of the route that chose it.

Conntrack cannot do that on a router that sees no replies. So nftables remembers each connection's next hop in a map,
and marks its later packets with it; a routing rule for each mark leads there. For IPv4, ``nft`` would print::

    prerouting:  tcp flags syn  delete @open { KEY }  delete @closing { KEY }  accept
                 meta mark set KEY map @open,  meta mark set KEY map @closing
    forward:     tcp flags syn  accept
                 tcp flags fin or rst  delete @open { KEY }  update @closing { KEY : rt nexthop }  accept
                 KEY @closing  update @closing { KEY : rt nexthop }  accept
                 update @open { KEY : rt nexthop }

A second table does so for SCTP and UDP. A UDP flow has no end, so it must leave a hop that no longer serves its
destination. Only a datagram's first fragment has the ports, so all fragments follow the route::

    prerouting:  FRAGMENT  accept
                 sctp chunk init  delete @sctp { KEY }  accept
                 meta mark set KEY map @sctp
                 meta mark set KEY map @udp  jump serving
    serving:     ip daddr DESTINATION  meta mark HOP  accept      (for each hop of each destination)
                 delete @udp { KEY }  meta mark set 0
    forward:     FRAGMENT  accept
                 update @sctp { KEY : rt nexthop },  update @udp { KEY : rt nexthop }
"""

import contextlib
import struct
import sys
from collections.abc import Sequence
from ipaddress import ip_network

from minik8s.util.linux import nft, nftables
from minik8s.util.linux.netlink import CREATE, attribute
from minik8s.util.linux.rtnetlink import BOOT, Address, Route, Rtnetlink

_TABLE = "mk8s-flows"
#: Map -> seconds for which a silent connection is remembered. The first is a node's limit for its own connections.
_MAPS = {"open": 86_400, "closing": 600}
_DATAGRAMS_TABLE = "mk8s-datagrams"
#: Both are longer than a node's conntrack remembers a silent flow.
_DATAGRAMS_MAPS = {"sctp": 600, "udp": 180}
#: Connections beyond this many follow the route.
_MAX_FLOWS = 1 << 18
_FIRST_ROUTING_TABLE = 1000
_RULE_PRIORITY = 100
#: IP version -> nftables family, and the offset and size of the source address, which the destination follows.
_FAMILIES = {4: (nftables.IP, 12, 4), 6: (nftables.IP6, 8, 16)}
_TCP_FLAGS_OFFSET = 13
_FIN = 0x01
_SYN = 0x02
_RST = 0x04
_SCTP_CHUNK_TYPE_OFFSET = 12
_SCTP_INIT = b"\x01"
#: Of IPv4's flag "more fragments" and fragment offset, and of IPv6's next header.
_FRAGMENT_FIELD_OFFSET = 6
_IPV4_FRAGMENT_BITS = b"\x3f\xff"
_IPV6_FRAGMENT_HEADER = b"\x2c"

# From linux/netfilter/nf_tables.h.
_NFTA_RT_DREG = 1
_NFTA_RT_KEY = 2
_NFT_RT_NEXTHOP = {4: 1, 6: 2}
#: Registers have four bytes, and a longer value continues in the next ones.
_WORD = 4
_KEY_REGISTER = 8
_MARK_REGISTER = 23
_NO_HOP = nft.load(_MARK_REGISTER, bytes(_WORD))
_SET_MARK = nft.expression(
    "meta", nft.number(nft.NFTA_META_KEY, nft.NFT_META_MARK), nft.number(nft.NFTA_META_SREG, _MARK_REGISTER)
)


def pin_flows(destination: Address, next_hops: Sequence[Address]) -> None:
    """From now on, keep each flow that this network namespace forwards to one of ``next_hops`` on it. UDP flows to
    ``destination`` leave any other hop. Idempotent. Raises OSError.
    """
    for next_hop in next_hops:
        _route_by_mark(next_hop)
    version = destination.version
    serving = _serving_chain(version)
    with nftables.Nftables() as netlink:
        if not netlink.has_table(_TABLE, serving.family):
            netlink.replace_table(_chains(version), _maps(version, _TABLE, _MAPS))
        if not netlink.has_table(_DATAGRAMS_TABLE, serving.family):
            netlink.replace_table(_datagram_chains(version), _maps(version, _DATAGRAMS_TABLE, _DATAGRAMS_MAPS))

        rules = netlink.rules(serving.family, serving.table, serving.name)
        if next_hops:  # before the old rules go, so that no packet finds neither
            has_mark = nftables.daddr(str(destination)) + nft.meta(nft.NFT_META_MARK)
            accepts = [has_mark + nft.compare(hop.packed[-_WORD:]) + nftables.ACCEPT for hop in next_hops]
            netlink.insert_rules(serving, accepts, str(destination))
        if old := [rule for rule in rules if rule.comment == str(destination)]:
            netlink.delete_rules(serving.family, serving.table, old)


def _route_by_mark(next_hop: Address) -> None:
    mark = int.from_bytes(next_hop.packed[-_WORD:], sys.byteorder)
    table = _FIRST_ROUTING_TABLE + int.from_bytes(next_hop.packed[-2:])
    everything = ip_network("0.0.0.0/0" if next_hop.version == 4 else "::/0")
    with Rtnetlink() as netlink:
        netlink.put_route(Route(everything, next_hop, 0, BOOT, table=table))
        with contextlib.suppress(FileExistsError):
            netlink.add_mark_rule(next_hop.version, mark, table, _RULE_PRIORITY)


def _maps(version: int, table: str, timeouts: dict[str, int]) -> list[nft.Change]:
    family, _, address_size = _FAMILIES[version]
    changes = []
    for number, (name, seconds) in enumerate(timeouts.items()):
        values = (
            nft.text(nft.NFTA_TABLE_NAME, table)
            + nft.text(nft.NFTA_SET_NAME, name)
            + nft.number(nft.NFTA_SET_ID, number)
        )
        values += nft.number(nft.NFTA_SET_FLAGS, nft.NFT_SET_MAP | nft.NFT_SET_TIMEOUT | nft.NFT_SET_EVAL)
        values += nft.number(nft.NFTA_SET_KEY_LEN, 2 * address_size + _WORD)
        values += nft.number(nft.NFTA_SET_DATA_TYPE, 0) + nft.number(nft.NFTA_SET_DATA_LEN, _WORD)
        values += nft.nested(nft.NFTA_SET_DESC, nft.number(nft.NFTA_SET_DESC_SIZE, _MAX_FLOWS))
        values += attribute(nft.NFTA_SET_TIMEOUT, struct.pack("!Q", seconds * 1000))
        changes.append((nft.NFT_MSG_NEWSET, CREATE, family, values))
    return changes


def _key(version: int) -> bytes:
    """Load a packet's addresses and ports."""
    _, source_offset, address_size = _FAMILIES[version]
    addresses = nft.payload(nft.NFT_PAYLOAD_NETWORK_HEADER, source_offset, 2 * address_size, _KEY_REGISTER)
    ports_register = _KEY_REGISTER + 2 * address_size // _WORD
    return addresses + nft.payload(nft.NFT_PAYLOAD_TRANSPORT_HEADER, 0, _WORD, ports_register)


def _next_hop(version: int) -> bytes:
    """Load a packet's next hop, so that its last word ends up in the mark's register."""
    _, _, address_size = _FAMILIES[version]
    register = _MARK_REGISTER + 1 - address_size // _WORD
    return nft.expression("rt", nft.number(_NFTA_RT_DREG, register), nft.number(_NFTA_RT_KEY, _NFT_RT_NEXTHOP[version]))


def _chains(version: int) -> dict[nftables.Chain, list[bytes]]:
    family = nftables.FAMILIES[version]
    tcp = nftables.protocol("tcp")
    key = _key(version)
    hop = _next_hop(version)
    update = {name: _change(name, nft.NFT_DYNSET_OP_UPDATE) for name in _MAPS}
    delete = {name: _change(name, nft.NFT_DYNSET_OP_DELETE) for name in _MAPS}
    return {
        nftables.Chain(_TABLE, "prerouting", nftables.PREROUTING, nftables.MANGLE, family=family): [
            tcp + _has_flag(_SYN) + key + _NO_HOP + delete["open"] + delete["closing"] + nftables.ACCEPT,
            *(tcp + key + _look_up(name) + _SET_MARK for name in _MAPS),
        ],
        nftables.Chain(_TABLE, "forward", nftables.FORWARD, family=family): [
            tcp + _has_flag(_SYN) + nftables.ACCEPT,
            tcp + _has_flag(_FIN | _RST) + key + hop + delete["open"] + update["closing"] + nftables.ACCEPT,
            tcp + key + _look_up("closing") + update["closing"] + nftables.ACCEPT,
            tcp + key + hop + update["open"],
        ],
    }


def _serving_chain(version: int) -> nftables.Chain:
    return nftables.Chain(_DATAGRAMS_TABLE, "serving", None, family=nftables.FAMILIES[version])


def _datagram_chains(version: int) -> dict[nftables.Chain, list[bytes]]:
    serving = _serving_chain(version)
    flow = {name: nftables.protocol(name) + _key(version) for name in _DATAGRAMS_MAPS}
    forget = {name: flow[name] + _NO_HOP + _change(name, nft.NFT_DYNSET_OP_DELETE) for name in _DATAGRAMS_MAPS}
    is_init = nft.payload(nft.NFT_PAYLOAD_TRANSPORT_HEADER, _SCTP_CHUNK_TYPE_OFFSET, 1) + nft.compare(_SCTP_INIT)
    pass_fragments = _is_fragment(version) + nftables.ACCEPT
    return {
        serving: [forget["udp"] + _SET_MARK],
        nftables.Chain(_DATAGRAMS_TABLE, "prerouting", nftables.PREROUTING, nftables.MANGLE, family=serving.family): [
            pass_fragments,
            is_init + forget["sctp"] + nftables.ACCEPT,
            flow["sctp"] + _look_up("sctp") + _SET_MARK,
            flow["udp"] + _look_up("udp") + _SET_MARK + nftables.jump(serving.name),
        ],
        nftables.Chain(_DATAGRAMS_TABLE, "forward", nftables.FORWARD, family=serving.family): [
            pass_fragments,
            *(flow[name] + _next_hop(version) + _change(name, nft.NFT_DYNSET_OP_UPDATE) for name in _DATAGRAMS_MAPS),
        ],
    }


def _is_fragment(version: int) -> bytes:
    if version == 6:
        loaded = nft.payload(nft.NFT_PAYLOAD_NETWORK_HEADER, _FRAGMENT_FIELD_OFFSET, 1)
        return loaded + nft.compare(_IPV6_FRAGMENT_HEADER)
    loaded = nft.payload(nft.NFT_PAYLOAD_NETWORK_HEADER, _FRAGMENT_FIELD_OFFSET, 2)
    return loaded + nft.mask(_IPV4_FRAGMENT_BITS) + nft.compare(bytes(2), negate=True)


def _has_flag(flags: int) -> bytes:
    loaded = nft.payload(nft.NFT_PAYLOAD_TRANSPORT_HEADER, _TCP_FLAGS_OFFSET, 1)
    return loaded + nft.mask(bytes([flags])) + nft.compare(b"\0", negate=True)


def _look_up(name: str) -> bytes:
    registers = nft.number(nft.NFTA_LOOKUP_SREG, _KEY_REGISTER) + nft.number(nft.NFTA_LOOKUP_DREG, _MARK_REGISTER)
    return nft.expression("lookup", nft.text(nft.NFTA_LOOKUP_SET, name), registers)


def _change(name: str, operation: int) -> bytes:
    registers = nft.number(nft.NFTA_DYNSET_SREG_KEY, _KEY_REGISTER) + nft.number(
        nft.NFTA_DYNSET_SREG_DATA, _MARK_REGISTER
    )
    return nft.expression(
        "dynset", nft.text(nft.NFTA_DYNSET_SET_NAME, name), nft.number(nft.NFTA_DYNSET_OP, operation), registers
    )
