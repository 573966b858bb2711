"""Makes a TLS server ask for a client certificate, and judges it as Go does (see ``net.x509``).

Upstream completes the handshake with any certificate and judges it afterwards, so an invalid one gets 401, or a token
counts instead. In Python, OpenSSL verifies a requested certificate, and its refusal ends the handshake. So a callback
sees the certificate first. If OpenSSL is the wrong judge for it, the connection gets a context that admits it, whoever
signed it. The handshake then proves only that the client has the key: **identity comes from** :func:`verified`
**alone**.
"""

import base64
import functools
import logging
import ssl
import sys
from collections.abc import Callable, Iterable, Sequence
from typing import Any, override

from minik8s.net.tls import peercerts
from minik8s.net.tls.tlsalerts import AlertingConnection, AlertingContext
from minik8s.net.x509 import certificate as fields
from minik8s.net.x509 import paths, signature
from minik8s.net.x509.certificate import Certificate, CertificateError
from minik8s.net.x509.verify import CLIENT_AUTH, Chain, Pool, parse_bundle, read_bundle, verify_client
from minik8s.util.host import system

log = logging.getLogger(__name__)
#: TLS's numbers for the handshake protocol and two of its messages.
_HANDSHAKE = 22
_CERTIFICATE = 11
_FINISHED = 20
#: OpenSSL's X509_V_FLAG_NO_CHECK_TIME. An expired certificate is to get 401, also on a connection that is open.
_NO_CHECK_TIME = 0x200000
#: SSL_OP_NO_RX_CERTIFICATE_COMPRESSION, since OpenSSL 3.2. The callback cannot read a compressed certificate, and Go
#: accepts none either. Some 32-bit Pythons cannot pass this bit.
_NO_COMPRESSED_CERTIFICATES = (1 << 33) & sys.maxsize if ssl.OPENSSL_VERSION_INFO >= (3, 2) else 0
#: Follows a certificate in OpenSSL's format TRUSTED CERTIFICATE: it is trusted for clients, whatever its usages say.
_TRUSTED_FOR_CLIENTS = bytes.fromhex("300c300a06082b06010505070302")
_ORDINARY_EXTENSIONS = {
    fields.BASIC_CONSTRAINTS,
    fields.KEY_USAGE,
    fields.EXTENDED_KEY_USAGE,
    fields.ALTERNATIVE_NAMES,
    fields.SUBJECT_KEY_ID,
    fields.AUTHORITY_KEY_ID,
}
#: An authority key identifier with more than these bytes around the key's also names the CA's serial number.
_KEY_ID_FRAMING = 4
#: The size of OpenSSL's cache of TLS 1.2 sessions, which Python cannot turn off.
_MAX_SESSIONS = 20 * 1024
#: A cached session keeps the client's certificates, but not the path that OpenSSL validated. So that is kept here, by
#: the client's certificate. :func:`verified` judges its root and its dates anew for each connection.
_session_paths: dict[bytes, Sequence[bytes]] = {}


class _Connection(AlertingConnection):
    #: The context with which the handshake began. OpenSSL keeps pointers into it.
    server: ServerContext | None = None
    #: Whether OpenSSL verified the client against the server's CAs, and the path that it validated.
    is_judged_by_openssl = False
    openssl_path: Sequence[bytes] = ()
    presented: Sequence[Certificate] = ()

    @override
    def do_handshake(self) -> None:
        super().do_handshake()
        try:
            self.presented = peercerts.presented(self)
        except CertificateError as error:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, f"tls: bad client certificate: {error}") from None
        if not self.presented or not self.is_judged_by_openssl:
            return
        leaf = self.presented[0].raw
        if self.session_reused:
            self.openssl_path = _session_paths.get(leaf, ())
            return
        self.openssl_path = paths.chain_of(self, verified=True)
        if self.version() != "TLSv1.3":
            _session_paths.pop(leaf, None)  # the newest comes last
            _session_paths[leaf] = self.openssl_path
            if len(_session_paths) > _MAX_SESSIONS:
                del _session_paths[next(iter(_session_paths))]

    @override
    def getpeercert(self, binary_form: bool = False) -> None:
        """Return nothing, so that no caller takes the certificate for a verified one."""


class ServerContext(AlertingContext):
    """A server's TLS context that can ask for client certificates."""

    sslobject_class = _Connection
    _bundles: dict[str, list[bytes]]
    #: The context for the rest of a handshake in which OpenSSL is the judge.
    _judging: ssl.SSLContext
    #: Returns the context that new connections get, if the server reloads its files. Its CAs judge old connections too.
    latest: Callable[[], Any] | None = None

    @functools.cached_property
    def _authorities(self) -> dict[str, Pool]:
        """The CAs of each file. A server that sees no client certificate never loads their parser."""
        return {file: Pool(parse_bundle(blocks, file)) for file, blocks in self._bundles.items()}

    def request_certificates(self, ca_files: Iterable[str]) -> None:
        """Ask clients for a certificate, if any file is named. The first one is the default of :func:`verified`.

        Raises OSError for an unusable file, and on an unsupported Python.
        """
        self._bundles = {file: read_bundle(file) if file else [] for file in ca_files}
        for file in filter(None, self._bundles):
            self.load_verify_locations(file)  # OpenSSL completes the server's own chain from these
            self.verify_mode = ssl.CERT_OPTIONAL
        if self.verify_mode == ssl.CERT_OPTIONAL:
            paths.check_ssl_hooks()
            anchors = [anchor for blocks in self._bundles.values() for anchor in blocks]
            self._judging = paths.openssl_context(ssl.PROTOCOL_TLS_SERVER, anchors)
            self.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN | _NO_CHECK_TIME
            self.num_tickets = 0  # a ticket does not hold the client's intermediates
            self.options |= ssl.OP_NO_TICKET | ssl.OP_NO_RENEGOTIATION | _NO_COMPRESSED_CERTIFICATES
            # Not through SSLContext's property, which makes four enums for each call.
            base: Any = ssl.SSLContext.__base__
            base._msg_callback.__set__(self, _on_message)  # noqa: SLF001


def judge_of(connection: ssl.SSLObject | None) -> ServerContext | None:
    """Return the context whose CAs judge a connection's client now. A result of :func:`verified` lasts as long."""
    server = connection.server if isinstance(connection, _Connection) else None
    return server.latest() if server is not None and server.latest is not None else server


def verified(connection: ssl.SSLObject | None, ca_file: str | None = None) -> Chain | None:
    """Return the valid chain of a connection's client certificate, or None if the client sent none.

    ``ca_file`` chooses among the files given to ``request_certificates``. Raises CertificateError if its CAs do not
    vouch for the certificate now.
    """
    if not isinstance(connection, _Connection) or not connection.presented:
        return None
    server = judge_of(connection)
    if server is None:
        raise CertificateError("this Python's ssl did not report the handshake's messages; use CPython 3.14 or 3.15")
    authorities = server._authorities  # noqa: SLF001
    roots = next(iter(authorities.values())) if ca_file is None else authorities[ca_file]
    return verify_client(connection.presented, roots, [*connection.openssl_path], peercerts.now())


def _on_message(connection: Any, direction: str, version: int, protocol: int, message: int, data: bytes) -> None:
    """Switch contexts when the client's certificate arrives, or its last message in a resumed session.

    The new context has no callback, so requests do not pay for it.
    """
    if protocol != _HANDSHAKE or direction != "read" or message not in (_CERTIFICATE, _FINISHED):
        return
    server = connection.context
    connection.server = server
    context = server._judging  # noqa: SLF001
    try:
        sent = _certificates(data, version) if message == _CERTIFICATE else []
        presented = peercerts.parse_presented(sent) if sent else []
        if presented and not _needs_openssl(presented, [*server._authorities.values()]):  # noqa: SLF001
            # OpenSSL judges the intermediates even of a trusted certificate, but stops at a trusted intermediate.
            context = _admitting([*_plain_issuers(presented[0], Pool(presented[1:])), presented[0]][0].raw)
    except (CertificateError, OSError) as error:
        log.warning("cannot admit a client certificate: %s", error)
    connection.is_judged_by_openssl = context is server._judging  # noqa: SLF001
    connection.context = context


def _certificates(message: bytes, version: int) -> list[bytes]:
    """Return the DER certificates in a Certificate message. OpenSSL reports a malformed message afterwards."""
    is_tls13 = version == ssl.TLSVersion.TLSv1_3
    position = 4  # after the message's type and length

    def read(length_bytes: int) -> bytes:
        nonlocal position
        start = position + length_bytes
        position = start + int.from_bytes(message[position:start])
        return message[start:position]

    if is_tls13:
        read(1)  # the request's context
    position += 3  # the list's length
    found = []
    while position < len(message):
        found.append(read(3))
        if is_tls13:
            read(2)  # the entry's extensions
    return found


def _needs_openssl(presented: list[Certificate], authorities: list[Pool]) -> bool:
    """Return whether OpenSSL is to judge a client: if it will do, or if it alone might find a path."""
    leaf = presented[0]
    if any(_is_ordinary(issuer) for pool in authorities for issuer in _plain_issuers(leaf, pool)):
        return True  # the cluster's own certificates
    anchors = [anchor for pool in authorities for anchor in pool.anchors_for(presented)]
    if paths.by_cryptography(presented, anchors, peercerts.now()):
        return False
    key_ids = {certificate.authority_key_id for certificate in presented}
    return any(b"" in key_ids or anchor.subject_key_id in (b"", leaf.subject_key_id, *key_ids) for anchor in anchors)


def _plain_issuers(leaf: Certificate, pool: Pool) -> list[Certificate]:
    """Return the CAs that a certificate names, if OpenSSL can find no fault with it but a wrong signature."""
    key_id = leaf.authority_key_id
    names_only_a_key = key_id and len(leaf.extensions[fields.AUTHORITY_KEY_ID]) == len(key_id) + _KEY_ID_FRAMING
    may_sign = fields.KEY_USAGE not in leaf.extensions or leaf.key_usage & fields.DIGITAL_SIGNATURE
    is_plain = names_only_a_key and may_sign and _is_ordinary(leaf) and signature.key_type_of(leaf)
    if not is_plain or leaf.subject == leaf.issuer:
        return []
    return [issuer for issuer in pool.named(leaf.issuer) if issuer.is_ca and issuer.subject_key_id == key_id]


def _is_ordinary(certificate: Certificate) -> bool:
    is_for_clients = (
        fields.EXTENDED_KEY_USAGE not in certificate.extensions or CLIENT_AUTH in certificate.extended_key_usage
    )
    return is_for_clients and certificate.extensions.keys() <= _ORDINARY_EXTENSIONS


@functools.lru_cache(16)
def _admitting(certificate: bytes) -> ssl.SSLContext:
    """Return a context for the rest of a handshake, which trusts a certificate whatever its usages are."""
    context = paths.openssl_context(ssl.PROTOCOL_TLS_SERVER, ())
    body = base64.encodebytes(certificate + _TRUSTED_FOR_CLIENTS)
    with system.secret_file(
        b"-----BEGIN TRUSTED CERTIFICATE-----\n%b-----END TRUSTED CERTIFICATE-----\n" % body
    ) as path:
        context.load_verify_locations(path)  # only a file can have this format
    return context
