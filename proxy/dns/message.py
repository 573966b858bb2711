"""Parses DNS queries and encodes responses, using dnslib for the wire format.

Untrusted input arrives here first, so cheap checks run before the library parses it.
"""

import contextlib
import struct
from collections.abc import Sequence
from typing import Any

import dnslib

from minik8s.proxy.dns.zone import TTL, LookupResult, Record
from minik8s.util.world import current_world

NOERROR = 0
FORMERR = 1
SERVFAIL = 2
NXDOMAIN = 3
NOTIMP = 4
REFUSED = 5

#: What we offer to resolvers: larger datagrams would be fragmented (DNS flag day 2020).
_OFFERED_DATAGRAM = 1232
#: The most that UDP carries. Below that, a client gets the size that it offers.
_MAX_DATAGRAM = 65507
_MIN_DATAGRAM = 512
MAX_STREAM = 65535
#: A query is one name and a few options.
MAX_QUERY = 1232
_HEADER = struct.Struct("!HHHHHH")  # ID, flags, and the number of records in each of the four sections
_RECORD_FIELDS = struct.Struct("!HHIH")  # after the name: type, class, TTL, length of the data
_TYPE_AND_CLASS_SIZE = 4
_COMPRESSION_POINTER = 0xC0
#: The header's flags.
_RESPONSE = 0x8000
_OPCODE = 0x7800
_TRUNCATED = 0x0200
_RECURSION_DESIRED = 0x0100
_RECURSION_AVAILABLE = 0x0080
_SMALLEST_RECORD = 16
#: The timers of the SOA record.
_REFRESH = 7200
_RETRY = 1800
_EXPIRE = 86400
_ZONE_TRANSFERS = (251, 252)  # IXFR and AXFR


class DNSError(Exception):
    """The query must be answered with the error ``code`` and no records."""

    def __init__(self, code: int) -> None:
        super().__init__(f"DNS error {code}")
        self.code = code


class Query:
    """A parsed DNS query. ``name`` is lower case without the trailing dot; ``limit`` bounds a UDP response."""

    def __init__(self, data: bytes) -> None:
        """Parse a query; raise :class:`DNSError` if it is malformed or unsupported."""
        if len(data) > MAX_QUERY:
            raise DNSError(FORMERR)
        self.data = data
        _, flags, questions, answers, authorities, additional = _HEADER.unpack_from(data)
        if flags & _OPCODE:
            raise DNSError(NOTIMP)
        if questions != 1 or answers or authorities or additional > 2:
            raise DNSError(FORMERR)
        try:
            self.record: Any = dnslib.DNSRecord.parse(data)
        except Exception:  # dnslib may raise anything on malformed input
            raise DNSError(FORMERR) from None
        self.question = self.record.q
        labels = self.question.qname.label
        if any(b"." in label for label in labels):
            raise DNSError(FORMERR)
        if self.question.qclass != dnslib.CLASS.IN or self.question.qtype in _ZONE_TRANSFERS:
            raise DNSError(REFUSED)
        self.name = b".".join(labels).lower().decode()
        self.kind = str(dnslib.QTYPE.get(self.question.qtype))
        self.options: Any = next((r for r in self.record.ar if r.rtype == dnslib.QTYPE.OPT), None)
        size = self.options.edns_len if self.options else _MIN_DATAGRAM
        self.limit = min(max(size, _MIN_DATAGRAM), _MAX_DATAGRAM)


def is_query(data: bytes) -> bool:
    """Return whether a message is a query. Responses get no reply, or two servers could loop forever."""
    return len(data) >= _HEADER.size and not data[2] & _RESPONSE >> 8


def error(data: bytes, code: int) -> bytes:
    """Build an error response. It echoes the question, if any, because resolvers ignore responses without it."""
    query_id, flags, questions, *_ = _HEADER.unpack_from(data)
    question = b""
    if questions == 1:
        with contextlib.suppress(IndexError):
            question = data[_HEADER.size : _skip_name(data, _HEADER.size) + _TYPE_AND_CLASS_SIZE]
    flags = _RESPONSE | flags & (_OPCODE | _RECURSION_DESIRED) | _RECURSION_AVAILABLE | code
    return _HEADER.pack(query_id, flags, int(bool(question)), 0, 0, 0) + question


def most_records(limit: int) -> int:
    """Return an upper bound on the number of records that fit in ``limit`` bytes."""
    return limit // _SMALLEST_RECORD


def render(query: Query, answer: LookupResult, authority: Record, limit: int, *, more: Any = ()) -> bytes:
    """Encode the response to a query, truncated to ``limit`` bytes with the TC flag set if needed.

    ``authority`` is the zone's SOA record, included in errors and in responses without records. ``more`` holds
    extra answer records from an upstream resolver.
    """
    code = NOERROR if answer.exists else NXDOMAIN
    # Drop records that cannot fit before spending time on encoding them.
    max_records = most_records(limit)
    truncated = len(answer.records) > max_records
    records = [_to_dnslib(r, query) for r in answer.records[:max_records]] + list(more)
    additional = [_to_dnslib(r, query) for r in answer.additional] if len(answer.additional) <= max_records else []
    soa = [] if records and code == NOERROR else [_to_dnslib(authority, query)]
    while True:
        data = _pack(query, code, records, soa, additional, truncated)
        if len(data) <= limit:
            return data
        if additional:
            additional = []  # omitting these needs no TC flag
        else:
            truncated = True
            records = records[: min(len(records) - 1, len(records) * limit // len(data))]


def _pack(query: Query, code: int, records: list[Any], soa: list[Any], additional: list[Any], truncated: bool) -> bytes:
    reply = query.record.reply(ra=1, aa=1)
    reply.header.rcode = code
    reply.header.tc = int(truncated)
    reply.header.ad = 0
    reply.rr = records
    reply.auth = soa
    reply.ar = list(additional)
    if query.options:
        reply.ar.append(dnslib.EDNS0(udp_len=query.options.edns_len))
    return bytes(reply.pack())


def _label(name: str) -> Any:
    return dnslib.DNSLabel(name.encode())


def _to_dnslib(record: Record, query: Query) -> Any:
    # Keep the question's spelling: some resolvers randomise case and check the echo.
    name = query.question.qname if record.name == query.name else _label(record.name)
    return dnslib.RR(name, getattr(dnslib.QTYPE, record.kind), ttl=record.ttl, rdata=_RDATA[record.kind](record.value))


def _soa(names: Sequence[str]) -> Any:
    return dnslib.SOA(_label(names[0]), _label(names[1]), (int(current_world().time()), _REFRESH, _RETRY, _EXPIRE, TTL))


_RDATA: dict[str, Any] = {
    "A": dnslib.A,
    "AAAA": dnslib.AAAA,
    "CNAME": lambda name: dnslib.CNAME(_label(name)),
    "NS": lambda name: dnslib.NS(_label(name)),
    "PTR": lambda name: dnslib.PTR(_label(name)),
    "SOA": _soa,
    "SRV": lambda value: dnslib.SRV(*value[:3], target=_label(value[3])),
    "TXT": lambda text: dnslib.TXT(text.encode()),
}


# --- upstream responses, passed on unchanged ---


def build_query(name: str, kind: int) -> bytes:
    """Build a recursive query for ``name``."""
    query = dnslib.DNSRecord(dnslib.DNSHeader(id=0, rd=1), q=dnslib.DNSQuestion(_label(name), kind))
    query.add_ar(dnslib.EDNS0(udp_len=_OFFERED_DATAGRAM))
    return bytes(query.pack())


def parse_answers(data: bytes) -> list[Any]:
    """Return a response's answer records; raise :class:`DNSError` if it is malformed."""
    try:
        record = dnslib.DNSRecord.parse(data)
    except Exception:  # upstream responses are untrusted input
        raise DNSError(SERVFAIL) from None
    return list(record.rr)


def _skip_name(data: bytes, offset: int) -> int:
    """Return the offset after the name that starts at ``offset``."""
    while length := data[offset]:
        if length >= _COMPRESSION_POINTER:
            return offset + 2
        offset += 1 + length
    return offset + 1


def is_truncated(response: bytes) -> bool:
    """Return whether a response is truncated (TC flag), so that the client should retry over TCP."""
    return bool(response[2] & _TRUNCATED >> 8)


def code_of(response: bytes) -> int:
    """Return a response's rcode."""
    return response[3] & 0xF


def matches_query(response: bytes, query: bytes) -> bool:
    """Return whether a response has the query's ID and question; otherwise it may be spoofed."""
    if len(response) < _HEADER.size or is_query(response) or response[:2] != query[:2]:
        return False
    end = _skip_name(query, _HEADER.size) + _TYPE_AND_CLASS_SIZE
    return response[_HEADER.size : end].lower() == query[_HEADER.size : end].lower()


def ttl_places(response: bytes) -> list[int]:
    """Return the offsets of the TTL fields in a response. Raises IndexError or struct.error if it is truncated."""
    _, _, questions, *counts = _HEADER.unpack_from(response)
    offset = _HEADER.size
    places = []
    for _ in range(questions):
        offset = _skip_name(response, offset) + _TYPE_AND_CLASS_SIZE
    for _ in range(sum(counts)):
        offset = _skip_name(response, offset)
        kind, _, _, length = _RECORD_FIELDS.unpack_from(response, offset)
        if kind != dnslib.QTYPE.OPT:
            places.append(offset + _TYPE_AND_CLASS_SIZE)
        offset += _RECORD_FIELDS.size + length
    return places
