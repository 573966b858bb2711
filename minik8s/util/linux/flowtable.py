"""Keeps each forwarded TCP connection on its first next hop, whatever becomes of the route that chose it.

Conntrack cannot do that on a router that sees no replies. So nftables remembers each connection's next hop in a map,
and marks its later packets with it; a routing rule for each mark leads there. For IPv4, ``nft`` would print::

    prerouting:  tcp flags syn  delete @open { KEY }  delete @closing { KEY }  accept
                 meta mark set KEY map @open,  meta mark set KEY map @closing
    forward:     tcp flags syn  accept
                 tcp flags fin or rst  delete @open { KEY }  update @closing { KEY : rt nexthop }  accept
                 KEY @closing  update @closing { KEY : rt nexthop }  accept
                 update @open { KEY : rt nexthop }
"""

import contextlib
import struct
import sys
from ipaddress import ip_network

from minik8s.util.linux import nft, nftables
from minik8s.util.linux.netlink import CREATE, attribute
from minik8s.util.linux.rtnetlink import BOOT, Address, Route, Rtnetlink

_TABLE = "mk8s-flows"
#: Map -> seconds for which a silent connection is remembered. The first is a node's limit for its own connections.
_MAPS = {"open": 86_400, "closing": 600}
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

# From linux/netfilter/nf_tables.h.
_NFTA_RT_DREG = 1
_NFTA_RT_KEY = 2
_NFT_RT_NEXTHOP = {4: 1, 6: 2}
#: Registers have four bytes, and a longer value continues in the next ones.
_WORD = 4
_KEY_REGISTER = 8
_MARK_REGISTER = 23


def pin_connections(next_hop: Address) -> None:
    """From now on, keep the connections that this network namespace forwards to ``next_hop`` on it. Idempotent.

    Raises OSError.
    """
    family, _, _ = _FAMILIES[next_hop.version]
    with nftables.Nftables() as netlink:
        if not any((chain.family, chain.table) == (family, _TABLE) for chain in netlink.chains()):
            netlink.replace_table(_chains(next_hop.version), _maps(next_hop.version))
    mark = int.from_bytes(next_hop.packed[-_WORD:], sys.byteorder)
    table = _FIRST_ROUTING_TABLE + int.from_bytes(next_hop.packed[-2:])
    everything = ip_network("0.0.0.0/0" if next_hop.version == 4 else "::/0")
    with Rtnetlink() as netlink:
        netlink.put_route(Route(everything, next_hop, 0, BOOT, table=table))
        with contextlib.suppress(FileExistsError):
            netlink.add_mark_rule(next_hop.version, mark, table, _RULE_PRIORITY)


def _maps(version: int) -> list[nft.Change]:
    family, _, address_size = _FAMILIES[version]
    changes = []
    for number, (name, seconds) in enumerate(_MAPS.items()):
        values = (
            nft.text(nft.NFTA_TABLE_NAME, _TABLE)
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


def _chains(version: int) -> dict[nftables.Chain, list[bytes]]:
    family, source_offset, address_size = _FAMILIES[version]
    tcp = nftables.protocol("tcp")
    ports_register = _KEY_REGISTER + 2 * address_size // _WORD
    key = nft.payload(nft.NFT_PAYLOAD_NETWORK_HEADER, source_offset, 2 * address_size, _KEY_REGISTER)
    key += nft.payload(nft.NFT_PAYLOAD_TRANSPORT_HEADER, 0, _WORD, ports_register)
    # The last word of the address ends up in the mark's register.
    hop_register = _MARK_REGISTER + 1 - address_size // _WORD
    hop = nft.expression(
        "rt", nft.number(_NFTA_RT_DREG, hop_register), nft.number(_NFTA_RT_KEY, _NFT_RT_NEXTHOP[version])
    )
    no_hop = nft.load(_MARK_REGISTER, bytes(_WORD))
    set_mark = nft.expression(
        "meta", nft.number(nft.NFTA_META_KEY, nft.NFT_META_MARK), nft.number(nft.NFTA_META_SREG, _MARK_REGISTER)
    )
    update = {name: _change(name, nft.NFT_DYNSET_OP_UPDATE) for name in _MAPS}
    delete = {name: _change(name, nft.NFT_DYNSET_OP_DELETE) for name in _MAPS}
    return {
        nftables.Chain(_TABLE, "prerouting", nftables.PREROUTING, nftables.MANGLE, family=family): [
            tcp + _has_flag(_SYN) + key + no_hop + delete["open"] + delete["closing"] + nftables.ACCEPT,
            *(tcp + key + _look_up(name) + set_mark for name in _MAPS),
        ],
        nftables.Chain(_TABLE, "forward", nftables.FORWARD, family=family): [
            tcp + _has_flag(_SYN) + nftables.ACCEPT,
            tcp + _has_flag(_FIN | _RST) + key + hop + delete["open"] + update["closing"] + nftables.ACCEPT,
            tcp + key + _look_up("closing") + update["closing"] + nftables.ACCEPT,
            tcp + key + hop + update["open"],
        ],
    }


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
