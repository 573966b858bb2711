"""What the comparison with upstream cannot show: time passing, damaged certificates, and who gets to see what."""

import random
import ssl
import time
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.authentication import x509
from minik8s.apiserver.authentication.authenticator import Authenticator
from minik8s.componentbase.auth import clientcerts, peercerts, servercerts
from minik8s.componentbase.x509 import paths
from minik8s.componentbase.x509.certificate import CertificateError, parse, pem_blocks
from minik8s.componentbase.x509.verify import Pool, verify_server
from minik8s.kubeclient.delegatedauth import DelegatingAuthenticator
from tests.componentbase.x509 import chains, traits
from tests.componentbase.x509.uses import Peer


def connect(description: str, folder: Path) -> ssl.SSLObject:
    """Return the server's end of a connection from a client with this chain."""
    return Peer(chains.generate(description), folder).connect_in_memory()


def test_an_ordinary_certificate_needs_no_cryptography(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(paths, "by_cryptography")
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
