"""Basic authentication against the htpasswd entries of a Secret.

The formats are nginx's: ``$apr1$``, ``{SHA}``, ``{SSHA}`` and ``{PLAIN}`` are computed here, and the others, such as
bcrypt, by the C library's ``crypt``.
"""

import asyncio
import base64
import ctypes
import hashlib
import hmac
import os
import re
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from typing import Any

from minik8s.addons.ingress.actions import Authentication
from minik8s.apimachinery.meta import Object

_OWN_FORMATS = re.compile(rb"\$apr1\$[^$]{0,8}\$[./\w]{22}|\{S?SHA\}[+/\w]{27,200}={0,2}|\{PLAIN\}.*")
#: Each format of ``crypt``, by a cheap setting that shows whether the library has it. The cost is limited to about a
#: third of a second, because all Ingresses share one thread.
_CRYPT_FORMATS = {
    b"$2y$04$" + b"." * 22: re.compile(rb"\$2[aby]\$(0[4-9]|1[0-2])\$[./\w]{53}"),
    b"$6$salt": re.compile(rb"\$[56]\$(rounds=[1-9]\d{3,4}\$)?[^$]{0,16}\$[./\w]{43,86}"),
    b"$1$salt": re.compile(rb"\$1\$[^$]{0,8}\$[./\w]{22}"),
    b"ab": re.compile(rb"[./\w]{13}"),
}
_FORMAT_NAMES = "apr1, bcrypt up to cost 12, SHA-1, or crypt with fewer than 100000 rounds"
_ALPHABET = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
#: Larger than ``struct crypt_data`` in every C library.
_CRYPT_DATA_SIZE = 1 << 18
_SHA1_SIZE = 20
_MD5CRYPT_ROUNDS = 1000
#: The order in which md5crypt encodes the bytes of its digest, most significant first.
_MD5CRYPT_BYTE_ORDER = (11, 4, 10, 5, 3, 9, 15, 2, 8, 14, 1, 7, 13, 0, 6, 12)
_MAX_CREDENTIALS = 512
_MAX_REMEMBERED = 256


class Passwords:
    """The users of a Secret: the htpasswd file in its key ``auth`` or, with ``as_map``, one key for each user.

    ``problem`` describes entries that cannot be used; those users are never let in.
    """

    def __init__(self, secret: Object, *, as_map: bool) -> None:
        data = {key: base64.b64decode(value or "") for key, value in (secret.get("data") or {}).items()}
        if as_map:
            lines = [b"%b:%b" % (user.encode(), value.strip()) for user, value in data.items()]
        else:
            lines = data.get("auth", b"").splitlines()
        entries: dict[bytes, bytes] = {}
        for line in lines:
            if line.strip() and not line.startswith(b"#"):
                user, _, fields = line.partition(b":")
                entries.setdefault(user, fields.partition(b":")[0])  # a comment may follow the hash
        self._hashes = {user: hashed for user, hashed in entries.items() if _is_supported(hashed)}
        self.problem = ""
        if not entries:
            self.problem = "it has no users" if as_map else "it has no key auth with the lines of an htpasswd file"
        elif unusable := len(entries) - len(self._hashes):
            self.problem = f"{unusable} of its {len(entries)} passwords are not hashed with {_FORMAT_NAMES}"
        # Credentials that were accepted are remembered by a keyed digest, so that they are hashed only once.
        self._key = os.urandom(16)
        self._accepted: set[bytes] = set()

    def __len__(self) -> int:
        return len(self._hashes)

    def check(self, authorization: bytes) -> bool | Authentication:
        """Check an Authorization header. If that takes hashing, return a function that starts it in another thread."""
        scheme, _, encoded = authorization.strip().partition(b" ")
        try:
            credentials = base64.b64decode(encoded.strip() + b"==")
        except ValueError:
            return False
        user, colon, password = credentials.partition(b":")
        is_well_formed = scheme.lower() == b"basic" and colon and len(credentials) <= _MAX_CREDENTIALS
        if not is_well_formed or user not in self._hashes:
            return False
        digest = hmac.digest(self._key, credentials, "sha256")
        if digest in self._accepted:
            return True

        def verify() -> bool:
            valid = _matches(password, self._hashes[user])
            if valid:
                if len(self._accepted) >= _MAX_REMEMBERED:
                    self._accepted.clear()
                self._accepted.add(digest)
            return valid

        return lambda: asyncio.get_running_loop().run_in_executor(_hashing_thread(), verify)


@cache
def _hashing_thread() -> ThreadPoolExecutor:
    return ThreadPoolExecutor(1, "htpasswd")


def _is_supported(hashed: bytes) -> bool:
    if _OWN_FORMATS.fullmatch(hashed):
        return True
    return any(form.fullmatch(hashed) and _library_has(setting) for setting, form in _CRYPT_FORMATS.items())


def _matches(password: bytes, hashed: bytes) -> bool:
    if hashed.startswith(b"$apr1$"):
        return hmac.compare_digest(_apr1(password, hashed.split(b"$")[2]), hashed)
    if hashed.startswith(b"{PLAIN}"):
        return hmac.compare_digest(b"{PLAIN}" + password, hashed)
    if hashed.startswith(b"{"):
        try:
            stored = base64.b64decode(hashed.partition(b"}")[2])
        except ValueError:
            return False
        salt = stored[_SHA1_SIZE:]
        return hmac.compare_digest(hashlib.sha1(password + salt).digest(), stored[:_SHA1_SIZE])
    return b"\0" not in password and hmac.compare_digest(_crypt(password, hashed), hashed)


def _apr1(password: bytes, salt: bytes) -> bytes:
    """Hash a password with Apache's variant of md5crypt, the default of ``htpasswd``."""
    size = len(password)
    alternate = hashlib.md5(password + salt + password).digest()
    text = password + b"$apr1$" + salt + (alternate * size)[:size]
    text += b"".join(b"\0" if size >> bit & 1 else password[:1] for bit in range(size.bit_length()))
    digest = hashlib.md5(text).digest()

    for number in range(_MD5CRYPT_ROUNDS):
        middle = (salt if number % 3 else b"") + (password if number % 7 else b"")
        text = password + middle + digest if number % 2 else digest + middle + password
        digest = hashlib.md5(text).digest()

    value = int.from_bytes(bytes(digest[index] for index in _MD5CRYPT_BYTE_ORDER))
    encoded = bytes(_ALPHABET[value >> shift & 0x3F] for shift in range(0, 128, 6))
    return b"$apr1$%b$%b" % (salt, encoded)


@cache
def _library_has(setting: bytes) -> bool:
    return _crypt(b"", setting).startswith(setting)


def _crypt(password: bytes, setting: bytes) -> bytes:
    """Return the result of ``crypt_r``; empty if there is none."""
    function = _crypt_r()
    if function is None:
        return b""
    data = ctypes.create_string_buffer(_CRYPT_DATA_SIZE)
    return function(password, setting, data) or b""


@cache
def _crypt_r() -> Any:
    """Load the C library's ``crypt_r``. Return None if there is none."""
    for library in ("libcrypt.so.1", "libcrypt.so.2", None):  # musl has it in the C library itself
        try:
            function = ctypes.CDLL(library).crypt_r
        except OSError, AttributeError:
            continue
        function.restype = ctypes.c_char_p
        return function
    return None
