"""A KMS v2 plugin for tests: a gRPC server on a Unix socket with named keys."""

import os
from pathlib import Path
from typing import Any

import grpc
import grpc.aio
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from minik8s.apiserver.encryption import kms_pb2 as pb

NOTE = "version.kms.example.com"


class Kms:
    """A fake KMS. ``key_id`` names the current encryption key, and ``calls`` counts the calls."""

    def __init__(self, folder: Path) -> None:
        self.path = folder / "kms.sock"
        self.endpoint = f"unix://{self.path}"
        self.keys: dict[str, AESGCM] = {}
        self.key_id, self.healthz = "first", "ok"
        self.calls: dict[str, int] = {}
        self._server: grpc.aio.Server | None = None

    def configured(self, **more: str) -> dict[str, dict[str, str]]:
        return {"kms": {"apiVersion": "v2", "name": "vault", "endpoint": self.endpoint, **more}}

    async def start(self) -> None:
        self._server = grpc.aio.server()
        methods: dict[str, tuple[Any, Any]] = {
            "Status": (self._status, pb.StatusRequest),
            "Encrypt": (self._encrypt, pb.EncryptRequest),
            "Decrypt": (self._decrypt, pb.DecryptRequest),
        }
        handlers = {
            name: grpc.unary_unary_rpc_method_handler(
                method, request.FromString, lambda answer: answer.SerializeToString()
            )
            for name, (method, request) in methods.items()
        }
        self._server.add_generic_rpc_handlers(
            [grpc.method_handlers_generic_handler("v2.KeyManagementService", handlers)]
        )
        self._server.add_insecure_port(f"unix:{self.path}")
        await self._server.start()

    async def stop(self) -> None:
        if self._server is not None:
            await self._server.stop(0)

    def _count(self, method: str) -> None:
        self.calls[method] = self.calls.get(method, 0) + 1

    async def _status(self, request: pb.StatusRequest, context: object) -> pb.StatusResponse:
        self._count("Status")
        return pb.StatusResponse(version="v2", healthz=self.healthz, key_id=self.key_id)

    async def _encrypt(self, request: pb.EncryptRequest, context: object) -> pb.EncryptResponse:
        self._count("Encrypt")
        key, nonce = self.keys.setdefault(self.key_id, AESGCM(os.urandom(32))), os.urandom(12)
        sealed = nonce + key.encrypt(nonce, request.plaintext, None)
        return pb.EncryptResponse(ciphertext=sealed, key_id=self.key_id, annotations={NOTE: b"1"})

    async def _decrypt(self, request: pb.DecryptRequest, context: grpc.aio.ServicerContext) -> pb.DecryptResponse:
        self._count("Decrypt")
        try:
            assert request.annotations[NOTE] == b"1"
            plain = self.keys[request.key_id].decrypt(request.ciphertext[:12], request.ciphertext[12:], None)
        except KeyError, InvalidTag:
            await context.abort(grpc.StatusCode.NOT_FOUND, f"there is no key {request.key_id}")
        return pb.DecryptResponse(plaintext=plain)
