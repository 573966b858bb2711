"""Encodes and decodes the envelopes in which KMS v2 stores values.

An envelope holds a value, encrypted with a key derived from a seed, and that seed, encrypted by the KMS.
"""

import hmac
import os
from datetime import UTC, datetime
from hashlib import sha256

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from google.protobuf.message import DecodeError

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import aggregate
from minik8s.apiserver.encryption.kms_pb2 import AES_GCM_KEY, HKDF_SHA256_XNONCE_AES_GCM_SEED, EncryptedObject

#: Sizes in bytes of a seed, the key derivation's info, and a nonce.
SEED = 32
_INFO = 32
_NONCE = 12
_MAX_KEY_ID = 1024
_MAX_SOURCE = 1024
_MAX_ANNOTATIONS = 32 * 1024


def seal(source: EncryptedObject, seed: bytes, data: bytes, key: bytes) -> bytes:
    """Encrypt ``data`` with a fresh key derived from ``seed``, and return the serialized envelope.

    ``source`` holds the seed as encrypted by the KMS. ``key`` is the value's storage key, which is authenticated
    with the data.
    """
    info = os.urandom(_INFO)
    nonce = os.urandom(_NONCE)
    sealed = EncryptedObject()
    sealed.CopyFrom(source)
    sealed.encryptedData = info + nonce + _derive_cipher(seed, info).encrypt(nonce, data, key)
    return sealed.SerializeToString()


def split(value: bytes) -> tuple[EncryptedObject, bytes]:
    """Split an envelope into its encrypted seed and its encrypted value. Raise ValueError if it is malformed."""
    try:
        source = EncryptedObject.FromString(value)
    except DecodeError:
        raise ValueError("proto: cannot parse invalid wire-format data") from None
    data = source.encryptedData
    source.encryptedData = b""
    if not data:
        raise ValueError("encrypted data is empty")
    check(source)
    return source, data


def unseal(source: EncryptedObject, seed: bytes, data: bytes, key: bytes) -> bytes:
    """Decrypt the data of an envelope, given its decrypted ``seed``. Raise ValueError if that fails."""
    if source.encryptedDEKSourceType == AES_GCM_KEY:  # before version 1.29 the seed was the key itself
        cipher = AESGCM(seed)
    else:
        cipher = _derive_cipher(seed, data[:_INFO])
        data = data[_INFO:]
    if len(data) < _NONCE:
        raise ValueError("the stored data was shorter than the required size")
    try:
        return cipher.decrypt(data[:_NONCE], data[_NONCE:], key)
    except InvalidTag:
        raise ValueError("cipher: message authentication failed") from None


def _derive_cipher(seed: bytes, info: bytes) -> AESGCM:
    """Derive a cipher from a seed with HKDF-Expand (RFC 5869) and SHA-256; one block suffices."""
    return AESGCM(hmac.digest(seed, info + b"\x01", "sha256"))


def identity(source: EncryptedObject) -> bytes:
    """Return a stable cache key for an encrypted seed."""
    return source.SerializeToString(deterministic=True)


def check(source: EncryptedObject) -> None:
    """Raise ValueError with upstream's message if the encrypted seed or its metadata is invalid."""
    if source.encryptedDEKSourceType not in (AES_GCM_KEY, HKDF_SHA256_XNONCE_AES_GCM_SEED):
        raise ValueError(f"unknown encryptedDEKSourceType: {source.encryptedDEKSourceType}")
    if problem := _size_error("encrypted DEK source", len(source.encryptedDEKSource), _MAX_SOURCE):
        raise ValueError(f"failed to validate encrypted DEK source: {problem}")
    if problem := validate_key_id(source.keyID):
        raise ValueError(f"failed to validate key id: {problem}")
    problems = [
        f'annotations: Invalid value: "{name}": should be a domain with at least two segments separated by dots'
        for name in source.annotations
        if "." not in name or names.dns1123_subdomain(name)
    ]
    total = sum(len(name.encode()) + len(value) for name, value in source.annotations.items())
    if total > _MAX_ANNOTATIONS:
        problems.append(f"total size of annotations is {total}, which exceeds the max size of {_MAX_ANNOTATIONS}")
    if problems:
        raise ValueError(f"failed to validate annotations: {aggregate(problems)}")


def validate_key_id(key_id: str) -> str:
    """Return why a KMS key id is invalid, or an empty string."""
    return _size_error("keyID", len(key_id.encode()), _MAX_KEY_ID)


def _size_error(subject: str, size: int, limit: int) -> str:
    if not size:
        return f"{subject} is empty"
    return f"{subject} is {size} bytes, which exceeds the max size of {limit}" if size > limit else ""


def hashed(key_id: str) -> str:
    """Hash a KMS key id for logs and responses, which must not reveal it."""
    return f"sha256:{sha256(key_id.encode()).hexdigest()}" if key_id else ""


def format_time(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
