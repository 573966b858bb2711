"""The local encryption providers. A value's prefix names its provider and key, as in ``k8s:enc:aesgcm:v1:key1:``."""

import os
from collections.abc import Awaitable, Callable
from hashlib import sha256
from typing import NamedTuple

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.padding import PKCS7

from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apiserver.storage import undecryptable
from minik8s.util import optional

ENCRYPTED = undecryptable.ENCRYPTED
_BLOCK = 16
_NONCE = 12
#: Takes the data and its storage key, which is authenticated so that a value copied to another key does not decrypt.
type Transform = Callable[[bytes, bytes], bytes]


class Key(NamedTuple):
    """One encryption key of one provider, as functions that use it.

    - ``prefix``: the bytes that start each stored value encrypted with this key.
    - ``seal``: encrypts data.
    - ``open``: decrypts data; raises ValueError if this key did not encrypt it.
    - ``form``: returns the fingerprint of the secret that encrypted a value or, given empty bytes, of the current
      secret.

    ``seal`` and ``open`` may raise :class:`KeyUnavailable`.
    """

    prefix: bytes
    seal: Transform
    open: Transform
    form: Callable[[bytes], str] = lambda value: ""


class KeyUnavailable(Exception):
    """Raised when a cipher needs a KMS call first: await ``fetch_key`` and retry. ``fetch_key`` raises StatusError if a
    retry cannot succeed.
    """

    def __init__(self, fetch_key: Callable[[], Awaitable[object]]) -> None:
        super().__init__()
        self.fetch_key = fetch_key


def unreadable(key: bytes, why: object) -> StatusError:
    """Build the 500 error for a value that cannot be decrypted; skipping the object would make it look deleted."""
    text = f"Internal error occurred: unable to transform key {quote(key.decode())}: {why}"
    return undecryptable.Undecryptable(key.decode(), text)


def _identity(data: bytes, key: bytes) -> bytes:
    return data


IDENTITY = Key(b"", _identity, _identity)


def aescbc(name: str, secret: bytes) -> Key:
    """Return an AES-CBC key. It does not detect tampering; upstream advises against it, except in old clusters."""
    cipher = algorithms.AES(secret)

    def seal(data: bytes, key: bytes) -> bytes:
        iv = os.urandom(_BLOCK)
        padder = PKCS7(_BLOCK * 8).padder()
        encryptor = Cipher(cipher, modes.CBC(iv)).encryptor()
        return iv + encryptor.update(padder.update(data) + padder.finalize()) + encryptor.finalize()

    def open(data: bytes, key: bytes) -> bytes:
        if len(data) < 2 * _BLOCK or len(data) % _BLOCK:
            raise ValueError("the stored data is not a multiple of the block size")
        decryptor = Cipher(cipher, modes.CBC(data[:_BLOCK])).decryptor()
        unpadder = PKCS7(_BLOCK * 8).unpadder()
        return unpadder.update(decryptor.update(data[_BLOCK:]) + decryptor.finalize()) + unpadder.finalize()

    return Key(_prefix("aescbc", name), seal, open, _fingerprint(secret))


def aesgcm(name: str, secret: bytes) -> Key:
    cipher = AESGCM(secret)

    def seal(data: bytes, key: bytes) -> bytes:
        nonce = os.urandom(_NONCE)
        return nonce + cipher.encrypt(nonce, data, key)

    def open(data: bytes, key: bytes) -> bytes:
        try:
            return cipher.decrypt(data[:_NONCE], data[_NONCE:], key)
        except InvalidTag:
            raise ValueError("cipher: message authentication failed") from None

    return Key(_prefix("aesgcm", name), seal, open, _fingerprint(secret))


def secretbox(name: str, secret: bytes) -> Key:
    """Return an XSalsa20-Poly1305 key, which needs the optional PyNaCl package."""
    try:
        from nacl.exceptions import CryptoError  # noqa: PLC0415
        from nacl.secret import SecretBox  # noqa: PLC0415
    except ImportError:
        raise ValueError(f"secretbox needs PyNaCl: run `{optional.install_command('PyNaCl')}`") from None
    box = SecretBox(secret)

    def open(data: bytes, key: bytes) -> bytes:
        try:
            return bytes(box.decrypt(data))
        except CryptoError:
            raise ValueError("data was not encrypted with this key") from None

    return Key(_prefix("secretbox", name), lambda data, key: bytes(box.encrypt(data)), open, _fingerprint(secret))


#: Provider name in the configuration -> its constructor and its allowed secret lengths.
PROVIDERS: dict[str, tuple[Callable[[str, bytes], Key], tuple[int, ...]]] = {
    "aescbc": (aescbc, (16, 24, 32)),
    "aesgcm": (aesgcm, (16, 24, 32)),
    "secretbox": (secretbox, (32,)),
}


def _fingerprint(secret: bytes) -> Callable[[bytes], str]:
    fingerprint = sha256(secret).hexdigest()[:16]
    return lambda value: fingerprint


def _prefix(provider: str, name: str) -> bytes:
    return ENCRYPTED + f"{provider}:v1:{name}:".encode()
