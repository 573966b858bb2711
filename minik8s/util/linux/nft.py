"""The attributes and expressions of nftables' netlink protocol (linux/netfilter/nf_tables.h), and their encoding."""

import struct

from minik8s.util.linux.netlink import NESTED, attribute

# Messages.
NFT_MSG_NEWTABLE = 0
NFT_MSG_GETTABLE = 1
NFT_MSG_DELTABLE = 2
NFT_MSG_NEWCHAIN = 3
NFT_MSG_GETCHAIN = 4
NFT_MSG_DELCHAIN = 5
NFT_MSG_NEWRULE = 6
NFT_MSG_GETRULE = 7
NFT_MSG_DELRULE = 8
NFT_MSG_NEWSET = 9
NFT_MSG_GETSET = 10
NFT_MSG_DELSET = 11
NFT_MSG_NEWSETELEM = 12
NFT_MSG_GETSETELEM = 13
NFT_MSG_DELSETELEM = 14
NFT_MSG_GETGEN = 16
NFT_MSG_NEWOBJ = 18

# Attributes of tables, chains and rules.
NFTA_TABLE_NAME = 1  # equal to NFTA_CHAIN_TABLE and NFTA_RULE_TABLE
NFTA_TABLE_FLAGS = 2
NFTA_TABLE_USERDATA = 6
NFT_TABLE_F_OWNER = 2
NFTA_HOOK_HOOKNUM = 1
NFTA_HOOK_PRIORITY = 2
NFTA_CHAIN_NAME = 3
NFTA_CHAIN_HOOK = 4
NFTA_CHAIN_POLICY = 5
NFTA_CHAIN_TYPE = 7
NFTA_RULE_CHAIN = 2
NFTA_RULE_HANDLE = 3
NFTA_RULE_EXPRESSIONS = 4
NFTA_RULE_USERDATA = 7
NFTNL_UDATA_COMMENT = 0  # of a table, a rule or an element
NFTA_GEN_ID = 1

# Attributes of sets and their elements.
NFTA_SET_NAME = 2  # equal to NFTA_SET_ELEM_LIST_SET
NFTA_SET_FLAGS = 3
NFTA_SET_KEY_TYPE = 4
NFTA_SET_KEY_LEN = 5
NFTA_SET_DATA_TYPE = 6
NFTA_SET_DATA_LEN = 7
NFTA_SET_DESC = 9
NFTA_SET_ID = 10
NFTA_SET_TIMEOUT = 11
NFTA_SET_USERDATA = 13
NFTA_SET_DESC_SIZE = 1
NFTA_SET_ELEM_LIST_ELEMENTS = 3
NFTA_SET_ELEM_KEY = 1
NFTA_SET_ELEM_DATA = 2
NFTA_SET_ELEM_FLAGS = 3
NFTA_SET_ELEM_USERDATA = 6
NFT_SET_ANONYMOUS = 0x01
NFT_SET_CONSTANT = 0x02
NFT_SET_INTERVAL = 0x04
NFT_SET_MAP = 0x08
NFT_SET_TIMEOUT = 0x10
NFT_SET_EVAL = 0x20
NFT_SET_ELEM_INTERVAL_END = 1
NFT_DATA_VERDICT = -0x100
NFTNL_UDATA_SET_KEYBYTEORDER = 0
NFTNL_UDATA_SET_COMMENT = 7

# Attributes of objects. The last is of linux/netfilter/nfnetlink_cttimeout.h.
NFTA_OBJ_NAME = 2
NFTA_OBJ_TYPE = 3
NFTA_OBJ_DATA = 4
NFT_OBJECT_CT_TIMEOUT = 7
NFTA_CT_TIMEOUT_L4PROTO = 2
NFTA_CT_TIMEOUT_DATA = 3
CTA_TIMEOUT_TCP_CLOSE_WAIT = 5

# Attributes of expressions.
NFTA_LIST_ELEM = 1
NFTA_EXPR_NAME = 1
NFTA_EXPR_DATA = 2
NFTA_DATA_VALUE = 1
NFTA_DATA_VERDICT = 2
NFTA_VERDICT_CODE = 1
NFTA_VERDICT_CHAIN = 2
NFTA_BITWISE_SREG = 1
NFTA_BITWISE_DREG = 2
NFTA_BITWISE_LEN = 3
NFTA_BITWISE_MASK = 4
NFTA_BITWISE_XOR = 5
NFTA_CMP_SREG = 1
NFTA_CMP_OP = 2
NFTA_CMP_DATA = 3
NFTA_CT_DREG = 1
NFTA_CT_KEY = 2
NFTA_CT_DIRECTION = 3
NFTA_CT_SREG = 4
NFTA_DYNSET_SET_NAME = 1
NFTA_DYNSET_OP = 3
NFTA_DYNSET_SREG_KEY = 4
NFTA_DYNSET_SREG_DATA = 5
NFTA_DYNSET_TIMEOUT = 6
NFTA_FIB_DREG = 1
NFTA_FIB_RESULT = 2
NFTA_FIB_FLAGS = 3
NFTA_IMMEDIATE_DREG = 1
NFTA_IMMEDIATE_DATA = 2
NFTA_LOOKUP_SET = 1
NFTA_LOOKUP_SREG = 2
NFTA_LOOKUP_DREG = 3
NFTA_LOOKUP_FLAGS = 5
NFTA_MASQ_FLAGS = 1
NFTA_META_DREG = 1
NFTA_META_KEY = 2
NFTA_META_SREG = 3
NFTA_NAT_TYPE = 1
NFTA_NAT_FAMILY = 2
NFTA_NAT_REG_ADDR_MIN = 3
NFTA_NAT_REG_PROTO_MIN = 5
NFTA_NG_DREG = 1
NFTA_NG_MODULUS = 2
NFTA_NG_TYPE = 3
NFTA_OBJREF_IMM_TYPE = 1
NFTA_OBJREF_IMM_NAME = 2
NFTA_PAYLOAD_DREG = 1
NFTA_PAYLOAD_BASE = 2
NFTA_PAYLOAD_OFFSET = 3
NFTA_PAYLOAD_LEN = 4
NFTA_RANGE_SREG = 1
NFTA_RANGE_OP = 2
NFTA_RANGE_FROM_DATA = 3
NFTA_RANGE_TO_DATA = 4
NFTA_REDIR_REG_PROTO_MIN = 1
NFTA_REJECT_TYPE = 1
NFTA_REJECT_ICMP_CODE = 2
NFTA_TARGET_NAME = 1

# Their values.
NFT_REG_VERDICT = 0
NFT_REG_1 = 1
NFT_REG_2 = 2
#: The first 32-bit register. It begins where ``NFT_REG_1`` does, and a longer value continues in the next ones.
NFT_REG32_00 = 8
REGISTER_SIZE = 4
NFT_CMP_EQ = 0
NFT_CMP_NEQ = 1
NFT_CT_STATE = 0
NFT_CT_DIRECTION = 1
NFT_CT_STATUS = 2
NFT_CT_MARK = 3
NFT_CT_PROTOCOL = 10
NFT_CT_PROTO_DST = 12
NFT_CT_SRC_IP = 19
NFT_CT_DST_IP = 20
NFT_CT_DST_IP6 = 22
NFT_DYNSET_OP_UPDATE = 1
NFT_DYNSET_OP_DELETE = 2
NFT_LOOKUP_F_INV = 1
NFT_NG_RANDOM = 1
NF_NAT_RANGE_PROTO_RANDOM_FULLY = 0x10
CT_STATE_ESTABLISHED = 1 << 1
CT_STATE_RELATED = 1 << 2
NFT_FIB_RESULT_OIF = 1
NFT_FIB_RESULT_ADDRTYPE = 3
NFTA_FIB_F_SADDR = 1 << 0
NFTA_FIB_F_DADDR = 1 << 1
NFTA_FIB_F_IIF = 1 << 3
RTN_LOCAL = 2
NFT_NAT_DNAT = 1
NFT_REJECT_ICMP_UNREACH = 0
ICMP_PORT_UNREACH = 3
ICMP_PKT_FILTERED = 13
ICMPV6_ADM_PROHIBITED = 1
ICMPV6_PORT_UNREACH = 4
NFT_META_MARK = 3
NFT_META_IIFNAME = 6
NFT_META_OIFNAME = 7
NFT_META_NFPROTO = 15
NFT_META_L4PROTO = 16
NFT_PAYLOAD_NETWORK_HEADER = 1
NFT_PAYLOAD_TRANSPORT_HEADER = 2
NF_DROP = 0
NF_ACCEPT = 1
NFT_JUMP = -3
NFT_GOTO = -4
NFT_RETURN = -5

#: A message of a transaction: type, flags, family, attributes.
type Change = tuple[int, int, int, bytes]


def number(kind: int, value: int) -> bytes:
    return attribute(kind, struct.pack("!i", value))


def text(kind: int, value: str) -> bytes:
    return attribute(kind, value.encode(errors="surrogateescape") + b"\0")


def nested(kind: int, *values: bytes) -> bytes:
    return attribute(kind | NESTED, b"".join(values))


def data(kind: int, value: bytes) -> bytes:
    return nested(kind, attribute(NFTA_DATA_VALUE, value))


def expression(name: str, *values: bytes) -> bytes:
    return nested(NFTA_LIST_ELEM, text(NFTA_EXPR_NAME, name), nested(NFTA_EXPR_DATA, *values))


def compare(value: bytes, *, negate: bool = False) -> bytes:
    operator = NFT_CMP_NEQ if negate else NFT_CMP_EQ
    return expression(
        "cmp", number(NFTA_CMP_SREG, NFT_REG_1), number(NFTA_CMP_OP, operator), data(NFTA_CMP_DATA, value)
    )


def mask(bits: bytes, xor: bytes = b"") -> bytes:
    return expression(
        "bitwise",
        number(NFTA_BITWISE_SREG, NFT_REG_1),
        number(NFTA_BITWISE_DREG, NFT_REG_1),
        number(NFTA_BITWISE_LEN, len(bits)),
        data(NFTA_BITWISE_MASK, bits),
        data(NFTA_BITWISE_XOR, xor or bytes(len(bits))),
    )


def payload(header: int, offset: int, length: int, register: int = NFT_REG_1) -> bytes:
    return expression(
        "payload",
        number(NFTA_PAYLOAD_DREG, register),
        number(NFTA_PAYLOAD_BASE, header),
        number(NFTA_PAYLOAD_OFFSET, offset),
        number(NFTA_PAYLOAD_LEN, length),
    )


def load(register: int, value: bytes) -> bytes:
    return expression("immediate", number(NFTA_IMMEDIATE_DREG, register), data(NFTA_IMMEDIATE_DATA, value))


def meta(key: int, register: int = NFT_REG_1) -> bytes:
    return expression("meta", number(NFTA_META_DREG, register), number(NFTA_META_KEY, key))


def conntrack(key: int, direction: int | None, register: int = NFT_REG_1) -> bytes:
    """Load a value of the packet's connection. ``direction`` is 0 for the original one and 1 for that of replies."""
    side = b"" if direction is None else attribute(NFTA_CT_DIRECTION, bytes([direction]))
    return expression("ct", number(NFTA_CT_DREG, register), number(NFTA_CT_KEY, key), side)


def fib(result: int, flags: int, register: int = NFT_REG_1) -> bytes:
    return expression(
        "fib", number(NFTA_FIB_DREG, register), number(NFTA_FIB_RESULT, result), number(NFTA_FIB_FLAGS, flags)
    )


def verdict(code: int, chain: str = "") -> bytes:
    """Encode a verdict as the data of a map's element, or of :func:`decide`."""
    return nested(NFTA_DATA_VERDICT, number(NFTA_VERDICT_CODE, code), text(NFTA_VERDICT_CHAIN, chain) if chain else b"")


def decide(encoded_verdict: bytes) -> bytes:
    return expression(
        "immediate", number(NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT), nested(NFTA_IMMEDIATE_DATA, encoded_verdict)
    )


def dnat(family: int, port_register: int | None) -> bytes:
    """Rewrite the destination to the address in the first register, and to the port in ``port_register``."""
    return expression(
        "nat",
        number(NFTA_NAT_TYPE, NFT_NAT_DNAT),
        number(NFTA_NAT_FAMILY, family),
        number(NFTA_NAT_REG_ADDR_MIN, NFT_REG_1),
        b"" if port_register is None else number(NFTA_NAT_REG_PROTO_MIN, port_register),
    )


def user_data(kind: int, value: bytes) -> bytes:
    """Encode an entry of the data that the kernel only stores for ``nft``: type, length and value."""
    return bytes([kind, len(value)]) + value


def comment(value: str, kind: int = NFTNL_UDATA_COMMENT) -> bytes:
    return user_data(kind, value.encode() + b"\0") if value else b""


def padded(size: int) -> int:
    """Return the size of a field in a concatenation, where each has whole registers."""
    return size + -size % REGISTER_SIZE
