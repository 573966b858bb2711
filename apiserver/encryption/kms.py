"""Envelope encryption with a KMS v2 plugin on a Unix socket, whose key never reaches the API server.

The plugin encrypts a seed, from which each value's key is derived (:mod:`.envelope`). So it is called per seed, not
per value: on the first write, when it rotates its key, and when reading a value with another server's seed.

Ciphers are synchronous. When they need the plugin they raise :class:`KeyUnavailable`; the caller awaits ``bring``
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
from minik8s.apiserver.encryption.envelope import at, hashed
from minik8s.apiserver.encryption.providers import ENCRYPTED, Key, KeyUnavailable, unreadable
from minik8s.componentbase.world import current_world
from minik8s.etcd_raft.grpc.client import Channel
from minik8s.etcd_raft.grpc.status import RpcError

log = logging.getLogger(__name__)

_VERSIONS = ("v2", "v2beta1")
#: Seconds for which a status result is cached, and after which a write refreshes it; each for a healthy and an
#: unhealthy plugin.
_KNOWN = (20.0, 3.0)
_ASKED = (60.0, 10.0)
#: Seconds after the last healthy status during which a seed still encrypts. It decrypts indefinitely.
_COAST = 180.0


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
        self._until = 0.0
        self._known_until = 0.0
        self._ask_at = 0.0
        self._wrong: str | None = None
        self._version = ""
        self._asking = asyncio.Lock()

    def key(self) -> Key:
        return Key(ENCRYPTED + f"kms:v2:{self.name}:".encode(), self._seal, self._open, self._form)

    async def close(self) -> None:
        await self._channel.close()

    # --- values

    def _seal(self, data: bytes, key: bytes) -> bytes:
        now = current_world().time()
        if now >= (self._ask_at if now <= self._until else self._known_until):
            raise KeyUnavailable(self.check)
        if not self._seed:
            raise ValueError("got unexpected nil transformer")
        if now > self._until:
            raise ValueError(
                f'encryptedDEKSource with keyID hash "{hashed(self._source.keyID)}" expired at {at(self._until)} '
                f"(current time is {at(now)})"
            )
        return envelope.seal(self._source, self._seed, data, key)

    def _open(self, value: bytes, key: bytes) -> bytes:
        source, data = envelope.split(value)
        seed = self._seeds.get(envelope.identity(source))
        if seed is None:
            raise KeyUnavailable(partial(self._unseal, source, key))
        return envelope.unseal(source, seed, data, key)

    def _form(self, value: bytes) -> str:
        source = envelope.split(value)[0] if value else self._source
        return f"{source.encryptedDEKSourceType} {source.keyID}"

    # --- the plugin

    async def check(self) -> str | None:
        """Return the plugin's health problem, or None if it is healthy. Generate a new seed if its key was rotated."""
        async with self._asking:
            now = current_world().time()
            if now >= self._known_until:
                self._wrong = await self._check_status(now)
                if self._wrong:
                    log.warning("%s", self._wrong)
                ill = self._wrong is not None
                then = current_world().time()
                self._known_until = then + _KNOWN[ill]
                self._ask_at = then + _ASKED[ill]
            return self._wrong

    async def _check_status(self, now: float) -> str | None:
        try:
            status = await self._call("Status", pb.StatusRequest(), pb.StatusResponse)
        except ValueError as error:
            return f"failed to perform status section of the healthz check for KMS Provider {self.name}, error: {error}"
        wrong = [] if status.healthz == "ok" else [f"got unexpected healthz status: {status.healthz}"]
        if status.version in _VERSIONS:
            self._version = self._version or status.version
        if status.version not in _VERSIONS:
            wrong.append(f"expected KMSv2 API version v2, got {status.version}")
        elif status.version != self._version:
            first = f"KMSv2 API version should not change after the initial status response version {self._version}"
            wrong.append(f"{first}, got {status.version}")
        if problem := envelope.validate_key_id(status.key_id):
            wrong.append(f'got invalid KMSv2 KeyID hash "{hashed(status.key_id)}": {problem}')
        elif self._source.keyID == status.key_id or not (problem := await self._renew(status.key_id)):
            self._until = now + _COAST
        else:
            wrong.append(problem)
        return f"kmsv2 Provider {self.name} is not healthy, error: {aggregate(wrong)}" if wrong else None

    async def _renew(self, key_id: str) -> str:
        """Generate a new seed and have the plugin encrypt it, expecting it to use the KMS key ``key_id``.

        Return an error message, or an empty string on success. After a failure, the old seed stays in use until it
        expires.
        """
        seed = os.urandom(envelope.SEED)
        uid = str(uuid.uuid4())
        source = pb.EncryptedObject()
        problem = "<nil>"
        try:
            answer = await self._call("Encrypt", pb.EncryptRequest(plaintext=seed, uid=uid), pb.EncryptResponse)
            source.keyID = answer.key_id
            source.encryptedDEKSource = answer.ciphertext
            source.annotations.update(answer.annotations)
            source.encryptedDEKSourceType = pb.HKDF_SHA256_XNONCE_AES_GCM_SEED
            envelope.check(source)
        except ValueError as error:
            problem = str(error)
        if problem == "<nil>" and source.keyID == key_id:
            self._source = source
            self._seed = seed
            self._seeds[envelope.identity(source)] = seed
            log.info("KMS provider %s encrypted a new seed with key %s", self.name, hashed(key_id))
            return ""
        state = "<nil>" if self._seed else "got unexpected nil transformer"
        hashes = f'"{hashed(key_id)}", encryptKeyIDHash="{hashed(source.keyID)}", stateKeyIDHash="{hashed(self._source.keyID)}"'
        return (
            f'failed to rotate DEK uid="{uid}", useSeed=true, errState={state}, errGen={problem}, '
            f"statusKeyIDHash={hashes}, expirationTimestamp={at(self._until)}"
        )

    async def _unseal(self, source: pb.EncryptedObject, key: bytes) -> None:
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

    async def _call(self, method: str, request: Any, answer: Any) -> Any:
        """Call a gRPC method of the plugin. Raise ValueError with the message of upstream's client."""
        path = f"/v2.KeyManagementService/{method}"
        try:
            return answer.FromString(await self._channel.unary(path, request.SerializeToString(), self.timeout))
        except RpcError as error:
            code = error.code.name.title().replace("_", "")
            raise ValueError(f"rpc error: code = {code} desc = {error.text}") from None
        except DecodeError:
            raise ValueError(f"the response to {method} is not a valid {answer.__name__}") from None
