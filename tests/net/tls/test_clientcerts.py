"""What the comparison with upstream cannot show: time passing, damaged certificates, and who gets to see what."""

import _ssl
import random
import ssl
import time
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from cryptography.x509 import BasicConstraints, ExtensionOID, UnrecognizedExtension

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.authentication import x509
from minik8s.apiserver.authentication.authenticator import Authenticator
from minik8s.kubeclient.delegatedauth import DelegatingAuthenticator
from minik8s.net.tls import clientcerts, peercerts, servercerts
from minik8s.net.x509 import paths
from minik8s.net.x509.certificate import Certificate, CertificateError, parse, pem_blocks
from minik8s.net.x509.verify import Pool, verify_client, verify_server
from tests.net.x509 import chains, traits
from tests.net.x509.issuing import Template, encode, issue, private_key
from tests.net.x509.uses import Peer, handshake

CA = Template(traits.name("ca"), {"basic": BasicConstraints(True, None)})
LEAF = Template(traits.name("leaf"), {})


def connect(description: str, folder: Path) -> ssl.SSLObject:
    """Return the server's end of a connection from a client with this chain."""
    return Peer(chains.generate(description), folder).connect_in_memory()


def signed(template: Template, owner: str, issuer: str) -> Certificate:
    """Return a certificate that names ``CA`` as its issuer, for the key of ``owner``, signed by that of ``issuer``."""
    pem = issue(template, private_key("P-256", owner), CA, private_key("P-256", issuer))
    return parse(ssl.PEM_cert_to_DER_cert(pem))


def judge(*presented: Certificate) -> None:
    verify_client(presented, Pool([signed(CA, "root", "root")]), [], time.time())


def test_an_ordinary_certificate_needs_no_second_verifier(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paths, "by_cryptography", None)
    chain = clientcerts.verified(connect("plain", tmp_path))
    assert chain is not None
    assert chain[0].common_name.endswith("leaf")


def test_the_handshake_lends_no_identity(tmp_path: Path) -> None:
    connection = connect("self-signed", tmp_path)
    assert connection.getpeercert() is None
    with pytest.raises(CertificateError, match="signed by unknown authority"):
        clientcerts.verified(connection)


async def test_a_certificate_expires_on_an_open_connection(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    user = x509.user_of(connect("plain", tmp_path))
    connection = Mock(user=Mock(return_value=user))
    request = Mock(scope={"connection": connection, "headers": []}, header=Mock(return_value=""))
    authenticator = Authenticator("", Mock())
    assert await authenticator.authenticate(request) is user

    monkeypatch.setattr(peercerts, "now", lambda: time.time() + 3 * 86400)
    with pytest.raises(StatusError, match="Unauthorized"):
        await authenticator.authenticate(request)
    connection.shutdown.assert_called_once()


async def test_a_component_does_not_take_an_invalid_certificate_for_none() -> None:
    scope: dict[str, Any] = {"connection": Mock(subject=Mock(side_effect=CertificateError("expired"))), "headers": []}
    assert await DelegatingAuthenticator(None, 0, anonymous=True).authenticate(scope) is None


def test_nothing_is_written_to_an_unverified_server() -> None:
    context = servercerts.verifying(Pool(()))
    connection = context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname=traits.HOST)
    with pytest.raises(ssl.SSLError, match="not verified"):
        connection.write(b"GET")


def test_a_damaged_certificate_is_refused_cleanly() -> None:
    chain = chains.generate("intermediate:permits-loopback intermediate:policy leaf:uri-too root:signs-PSS")
    roots = Pool.from_pem(chain.bundle.encode())
    blocks = list(pem_blocks(chain.sent.encode()))
    assert verify_server([*map(parse, blocks)], roots, traits.HOST, time.time())
    choices = random.Random(1)
    for _ in range(300):
        damaged = [bytearray(block) for block in blocks]
        victim = choices.choice(damaged)
        victim[choices.randrange(len(victim))] ^= choices.randrange(1, 256)
        with pytest.raises(CertificateError):
            verify_server([parse(bytes(block)) for block in damaged], roots, traits.HOST, time.time())


def test_the_search_for_a_path_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    leaf = signed(LEAF, "leaf", "other")
    judge(leaf, signed(CA, "other", "root"))
    namesakes = [signed(replace(CA, serial=serial), "other", "other") for serial in range(1, 5)]
    monkeypatch.delattr("cryptography.x509.verification.PolicyBuilder")
    with pytest.raises(CertificateError, match="unknown authority"):
        judge(leaf, *namesakes)


def test_a_certificate_with_the_subject_and_key_of_its_ca_is_refused() -> None:
    judge(signed(replace(LEAF, subject=CA.subject), "leaf", "root"))
    with pytest.raises(CertificateError, match="already has a certificate"):
        judge(signed(replace(LEAF, subject=CA.subject), "root", "root"))


def test_a_directory_name_that_cryptography_cannot_read_is_refused_cleanly() -> None:
    common_name = encode(0x30, encode(6, b"\x55\4\3"), encode(3, b"\0a"))
    names = encode(0x30, encode(0xA4, encode(0x30, encode(0x31, common_name))))
    extension = UnrecognizedExtension(ExtensionOID.SUBJECT_ALTERNATIVE_NAME, names)
    with pytest.raises(CertificateError):
        judge(signed(replace(LEAF, extensions={"names": extension}), "leaf", "root"))


@pytest.mark.parametrize(
    ("start", "problem"),
    [
        (b"99991231235959Z", "not yet valid"),
        (b"99991231235959-0100", "malformed"),
        (b"20200101000000,5Z", "malformed"),
        (b"2020W011000000Z", "malformed"),
        (b"2020010100Z", "malformed"),
    ],
)
def test_an_odd_date_is_refused_cleanly(start: bytes, problem: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def with_date(tag: int, *parts: bytes) -> bytes:
        return encode(0x18, start) if tag == 0x17 else encode(tag, *parts)

    roots = Pool([signed(CA, "root", "root")])
    monkeypatch.setattr("tests.net.x509.issuing.encode", with_date)
    with pytest.raises(CertificateError, match=problem):
        verify_client([signed(LEAF, "leaf", "root")], roots, [], time.time())


def test_a_malformed_ca_is_logged_and_spoils_no_other(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    no_ca_with_path_length = UnrecognizedExtension(ExtensionOID.BASIC_CONSTRAINTS, bytes.fromhex("3003020100"))
    key = private_key("P-256", "root")
    malformed = issue(replace(CA, extensions={"basic": no_ca_with_path_length}), key, CA, key)
    bundle = tmp_path / "ca.crt"
    bundle.write_text(malformed + issue(CA, key, CA, key))
    assert verify_client([signed(LEAF, "leaf", "root")], Pool.from_file(str(bundle)), [], time.time())
    assert f"not trusting certificate 1 of {bundle}: x509: malformed certificate: path_length" in caplog.text


def test_a_python_without_the_hooks_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_ssl, "_SSLContext", object)
    with pytest.raises(OSError, match=r"lacks _ssl\._SSLContext\._msg_callback"):
        servercerts.verifying(Pool(()))
    with pytest.raises(OSError, match="use CPython"):
        connect("plain", tmp_path)


def test_a_certificate_that_the_callback_missed_is_not_taken_for_none(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(clientcerts, "_on_message", lambda *_: None)
    with pytest.raises(CertificateError, match="did not report"):
        clientcerts.verified(connect("plain", tmp_path))


@pytest.mark.parametrize("description", ["leaf:forged", "self-signed"])
@pytest.mark.parametrize("shown", [[], [b"compressed"], [signed(LEAF, "leaf", "other").raw]])
def test_a_callback_that_is_shown_other_bytes_admits_nobody(tmp_path, monkeypatch, description, shown):
    monkeypatch.setattr(clientcerts, "_certificates", lambda *_: shown)
    with pytest.raises(ssl.SSLError, match="certificate verify failed"):
        clientcerts.verified(connect(description, tmp_path))


def test_a_forgery_that_the_handshake_lets_through_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(clientcerts, "_needs_openssl", lambda *_: False)
    connection = connect("leaf:forged", tmp_path)
    with pytest.raises(CertificateError, match="unknown authority"):
        clientcerts.verified(connection)


def test_a_forgery_fails_also_with_the_settings_of_the_context_that_is_switched_to(tmp_path):
    peer = Peer(chains.generate("leaf:forged"), tmp_path)
    judging = paths.openssl_context(ssl.PROTOCOL_TLS_SERVER, [*pem_blocks(peer.chain.bundle.encode())])
    (tmp_path / "own.pem").write_text(peer.chain.sent + peer.chain.key)
    judging.load_cert_chain(tmp_path / "own.pem")
    with pytest.raises(ssl.SSLCertVerificationError, match="signature failure"):
        handshake(peer.context(ssl.PROTOCOL_TLS_CLIENT), judging, traits.HOST)


def judge_server(description: str):
    chain = chains.generate(description)
    presented = [*map(parse, pem_blocks(chain.sent.encode()))]
    return verify_server(presented, Pool.from_pem(chain.bundle.encode()), traits.HOST, time.time())


def test_an_ordinary_server_needs_no_second_verifier(monkeypatch):
    monkeypatch.setattr(paths, "by_openssl", None)
    assert judge_server("plain")


@pytest.mark.parametrize("absent", ["by_openssl", "by_cryptography"])
def test_each_verifier_alone_accepts_a_server_and_refuses_a_forgery(monkeypatch, absent):
    monkeypatch.setattr(paths, absent, lambda *_: [])
    assert judge_server("plain")
    with pytest.raises(CertificateError, match="unknown authority"):
        judge_server("leaf:forged")
