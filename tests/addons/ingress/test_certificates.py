"""User-written TLS Secrets must not be able to stall the shared proxy."""

import base64

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa

from minik8s.addons.ingress.certificates import BadSecret, context_of
from minik8s.apimachinery.meta import Object
from tests.addons.ingress.objects import certificate


def secret(crt: bytes, key: bytes) -> Object:
    return {"data": {"tls.crt": base64.b64encode(crt).decode(), "tls.key": base64.b64encode(key).decode()}}


def rsa_key(first: int, second: int) -> rsa.RSAPrivateKey:
    """Build a large RSA key from two Mersenne primes; finding random primes of this size would take minutes."""
    p, q, e = 2**first - 1, 2**second - 1, 65537
    d = pow(e, -1, (p - 1) * (q - 1))
    numbers = rsa.RSAPrivateNumbers(
        p, q, d, rsa.rsa_crt_dmp1(d, p), rsa.rsa_crt_dmq1(d, q), rsa.rsa_crt_iqmp(p, q), rsa.RSAPublicNumbers(e, p * q)
    )
    return numbers.private_key(unsafe_skip_rsa_key_validation=True)


def test_encrypted_key_is_rejected_without_trying_a_password() -> None:
    """An encrypted key sets its own key derivation rounds, which may be two billion."""
    with pytest.raises(BadSecret, match="the key is encrypted"):
        context_of(secret(*certificate("a.example", b"secret")))


def test_oversized_rsa_key_is_rejected() -> None:
    context_of(secret(*certificate("a.example", key=rsa_key(1279, 2281))))
    with pytest.raises(BadSecret, match="its key has 8676 bits"):
        context_of(secret(*certificate("a.example", key=rsa_key(4253, 4423))))
