"""Envelope encryption with a KMS v2 plugin on a Unix socket, whose key never reaches the API server.

The plugin encrypts a seed, from which each value's key is derived (:mod:`.envelope`). So it is called per seed, not
per value: on the first write, when it rotates its key, and when reading a value with another server's seed.

Ciphers are synchronous. When they need the plugin they raise :class:`KeyUnavailable`; the caller awaits ``fetch_key``
and retries.
"""

import asyncio
import logging
import os
import uuid
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from google.protobuf.message import DecodeError

from minik8s.apimachinery.errors import aggregate
from minik8s.apiserver.encryption import envelope
from minik8s.apiserver.encryption import kms_pb2 as pb
from minik8s.apiserver.encryption.envelope import format_time, hashed
from minik8s.apiserver.encryption.providers import ENCRYPTED, Key, KeyUnavailable, unreadable
from minik8s.net.grpc.client import Channel
from minik8s.net.grpc.status import RpcError
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

_VERSIONS = ("v2", "v2beta1")
#: Seconds for which a status result is cached.
_HEALTHY_TTL = 20.0
_UNHEALTHY_TTL = 3.0
#: Seconds after which a write refreshes the status.
_HEALTHY_REFRESH = 60.0
_UNHEALTHY_REFRESH = 10.0
#: Seconds after the last healthy status during which a seed still encrypts. It decrypts indefinitely.
_SEED_GRACE_SECONDS = 180.0


class KMSPlugin:
    """A client of one KMS v2 plugin. ``endpoint`` is ``unix:///path``; ``timeout`` is in seconds per call."""

    def __init__(self, name: str, endpoint: str, timeout: float) -> None:
        path = urlsplit(endpoint).path
        self.name = name
        self.timeout = timeout
        self._channel = Channel(f"unix:{path[1:] if path.startswith('/@') else path}")
        self._source = pb.EncryptedObject()
        self._seed = b""
        self._seeds: dict[bytes, bytes] = {}
        self._seed_expires_at = 0.0
        self._status_expires_at = 0.0
        self._refresh_at = 0.0
        self._problem: str | None = None
        self._version = ""
        self._status_lock = asyncio.Lock()

    def key(self) -> Key:
        return Key(ENCRYPTED + f"kms:v2:{self.name}:".encode(), self._seal, self._open, self._form)

    async def close(self) -> None:
        await self._channel.close()

    # --- values

    def _seal(self, data: bytes, key: bytes) -> bytes:
        now = _steady_time()
        next_check = self._refresh_at if now <= self._seed_expires_at else self._status_expires_at
        if now >= next_check:
            raise KeyUnavailable(self.check)
        if not self._seed:
            raise ValueError("got unexpected nil transformer")
        if now > self._seed_expires_at:
            raise ValueError(
                f'encryptedDEKSource with keyID hash "{hashed(self._source.keyID)}" '
                f"expired at {format_time(self._seed_expires_at)} (current time is {format_time(now)})"
            )
        return envelope.seal(self._source, self._seed, data, key)

    def _open(self, value: bytes, key: bytes) -> bytes:
        source, data = envelope.split(value)
        seed = self._seeds.get(envelope.identity(source))
        if seed is None:
            raise KeyUnavailable(partial(self._decrypt_seed, source, key))
        return envelope.unseal(source, seed, data, key)

    def _form(self, value: bytes) -> str:
        source = envelope.split(value)[0] if value else self._source
        return f"{source.encryptedDEKSourceType} {source.keyID}"

    # --- the plugin

    async def check(self) -> str | None:
        """Return the plugin's health problem, or None if it is healthy. Generate a new seed if its key was rotated."""
        async with self._status_lock:
            now = _steady_time()
            if now >= self._status_expires_at:
                self._problem = await self._check_status(now)
                if self._problem:
                    log.warning("%s", self._problem)
                is_unhealthy = self._problem is not None
                checked_at = _steady_time()
                self._status_expires_at = checked_at + (_UNHEALTHY_TTL if is_unhealthy else _HEALTHY_TTL)
                self._refresh_at = checked_at + (_UNHEALTHY_REFRESH if is_unhealthy else _HEALTHY_REFRESH)
            return self._problem

    async def _check_status(self, now: float) -> str | None:
        try:
            status = await self._call("Status", pb.StatusRequest(), pb.StatusResponse)
        except ValueError as error:
            return f"failed to perform status section of the healthz check for KMS Provider {self.name}, error: {error}"
        problems = [] if status.healthz == "ok" else [f"got unexpected healthz status: {status.healthz}"]
        if status.version in _VERSIONS:
            self._version = self._version or status.version
        if status.version not in _VERSIONS:
            problems.append(f"expected KMSv2 API version v2, got {status.version}")
        elif status.version != self._version:
            prefix = f"KMSv2 API version should not change after the initial status response version {self._version}"
            problems.append(f"{prefix}, got {status.version}")
        if problem := envelope.validate_key_id(status.key_id):
            problems.append(f'got invalid KMSv2 KeyID hash "{hashed(status.key_id)}": {problem}')
        elif self._source.keyID == status.key_id or not (problem := await self._rotate_seed(status.key_id)):
            self._seed_expires_at = now + _SEED_GRACE_SECONDS
        else:
            problems.append(problem)
        return f"kmsv2 Provider {self.name} is not healthy, error: {aggregate(problems)}" if problems else None

    async def _rotate_seed(self, key_id: str) -> str:
        """Generate a new seed and have the plugin encrypt it, expecting it to use the KMS key ``key_id``.

        Return an error message, or an empty string on success. After a failure, the old seed stays in use until it
        expires.
        """
        seed = os.urandom(envelope.SEED)
        uid = str(uuid.uuid4())
        source = pb.EncryptedObject()
        problem = ""
        try:
            response = await self._call("Encrypt", pb.EncryptRequest(plaintext=seed, uid=uid), pb.EncryptResponse)
            source.keyID = response.key_id
            source.encryptedDEKSource = response.ciphertext
            source.annotations.update(response.annotations)
            source.encryptedDEKSourceType = pb.HKDF_SHA256_XNONCE_AES_GCM_SEED
            envelope.check(source)
        except ValueError as error:
            problem = str(error)
        if not problem and source.keyID == key_id:
            self._source = source
            self._seed = seed
            self._seeds[envelope.identity(source)] = seed
            log.info("KMS provider %s encrypted a new seed with key %s", self.name, hashed(key_id))
            return ""
        state = "<nil>" if self._seed else "got unexpected nil transformer"
        return (
            f'failed to rotate DEK uid="{uid}", useSeed=true, errState={state}, errGen={problem or "<nil>"}, '
            f'statusKeyIDHash="{hashed(key_id)}", encryptKeyIDHash="{hashed(source.keyID)}", '
            f'stateKeyIDHash="{hashed(self._source.keyID)}", expirationTimestamp={format_time(self._seed_expires_at)}'
        )

    async def _decrypt_seed(self, source: pb.EncryptedObject, key: bytes) -> None:
        """Decrypt and cache a seed created by another server, or by this one before a restart."""
        request = pb.DecryptRequest(ciphertext=source.encryptedDEKSource, uid=str(uuid.uuid4()), key_id=source.keyID)
        request.annotations.update(source.annotations)
        try:
            seed = (await self._call("Decrypt", request, pb.DecryptResponse)).plaintext
        except ValueError as error:
            raise unreadable(key, f"failed to decrypt DEK, error: {error}") from None
        if len(seed) != envelope.SEED:
            raise unreadable(key, f"invalid seed length {len(seed)} used for key generation")
        self._seeds[envelope.identity(source)] = seed

    async def _call(self, method: str, request: Any, response_type: Any) -> Any:
        """Call a gRPC method of the plugin. Raise ValueError with the message of upstream's client."""
        path = f"/v2.KeyManagementService/{method}"
        try:
            return response_type.FromString(await self._channel.unary(path, request.SerializeToString(), self.timeout))
        except RpcError as error:
            code = error.code.name.title().replace("_", "")
            raise ValueError(f"rpc error: code = {code} desc = {error.text}") from None
        except DecodeError:
            raise ValueError(f"the response to {method} is not a valid {response_type.__name__}") from None


def _steady_time() -> float:
    """Return the time without the system clock's steps, which would otherwise postpone the next check."""
    world = current_world()
    return world.time() - world.clock_steps()
