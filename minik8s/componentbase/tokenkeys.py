"""Signing and verification keys for service-account tokens: RSA or ECDSA, identified by the hash of the public key.

PyJWT handles the format and signatures. It is imported with the first token, because the cluster's own components
use certificates.
"""

import base64
import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

Claims = dict[str, Any]
#: Verify only the signature, which is checked once; times and audiences are checked on each request.
_SIGNATURE_ONLY: Any = {
    "verify_aud": False, "verify_exp": False, "verify_nbf": False, "verify_iat": False, "verify_iss": False,
    "verify_sub": False, "verify_jti": False,
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Key:
    """A token key and its key id (``kid``). ``private`` is None for a verification-only key."""

    id: str
    algorithm: str
    public: Any
    private: Any

    def sign(self, claims: Claims) -> str:
        import jwt

        return jwt.encode(claims, self.private, algorithm=self.algorithm, headers={"kid": self.id})

    def claims(self, token: str) -> Claims | None:
        """Return a token's claims if this key signed it, else None."""
        import jwt

        try:
            claims: Claims = jwt.decode(token, self.public, algorithms=[self.algorithm], options=_SIGNATURE_ONLY)
        except jwt.InvalidTokenError:
            return None
        return claims

    def jwk(self) -> Claims:
        """Return the public key as a JSON Web Key."""
        from jwt.algorithms import get_default_algorithms

        fields: Claims = get_default_algorithms()[self.algorithm].to_jwk(self.public, as_dict=True)
        fields.pop("key_ops", None)
        return {"use": "sig", "kid": self.id, "alg": self.algorithm, **fields}


class Keys:
    """The set of service-account keys, loaded on first use. An unusable file then raises OSError or ValueError."""

    def __init__(self, signing_file: str, verifying_files: Sequence[str]) -> None:
        self._signing_file = signing_file
        self._files = [file for file in (signing_file, *verifying_files) if file]
        self._keys: dict[str, Key] | None = None

    def __bool__(self) -> bool:
        return bool(self._files)

    def by_id(self) -> dict[str, Key]:
        if self._keys is None:
            self._keys = {}
            for path in self._files:
                key = _load(path, private=path == self._signing_file)
                known = self._keys.get(key.id)
                if known is None or known.private is None:
                    self._keys[key.id] = key
        return self._keys

    def signing(self) -> Key | None:
        return next((key for key in self.by_id().values() if key.private is not None), None)

    def claims(self, token: str) -> Claims | None:
        """Return a token's claims if any of the keys signed it, else None."""
        import jwt

        try:
            key_id = jwt.get_unverified_header(token).get("kid")
        except jwt.InvalidTokenError:
            return None
        keys = self.by_id()
        candidates = [keys[key_id]] if key_id in keys else list(keys.values())
        for key in candidates:
            claims = key.claims(token)
            if claims is not None:
                return claims
        return None

    def jwks(self) -> Claims:
        """Return the public keys as a JSON Web Key Set."""
        return {"keys": [key.jwk() for key in self.by_id().values()]}


def legacy_claims(namespace: str, secret: str, account: str, account_uid: str) -> Claims:
    """Return the claims of the token in a Secret, which names that Secret and never expires."""
    prefix = "kubernetes.io/serviceaccount/"
    return {
        "iss": "kubernetes/serviceaccount",
        f"{prefix}namespace": namespace,
        f"{prefix}secret.name": secret,
        f"{prefix}service-account.name": account,
        f"{prefix}service-account.uid": account_uid,
        "sub": f"system:serviceaccount:{namespace}:{account}",
    }


def _load(path: str, *, private: bool) -> Key:
    """Read a PEM private key, certificate or public key. A private key is kept only if ``private`` is set."""
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric import ec, rsa

    with open(path, "rb") as file:
        pem = file.read()
    private_key: Any = None
    if b"PRIVATE KEY" in pem:
        private_key = serialization.load_pem_private_key(pem, None)
        public: Any = private_key.public_key()
    elif b"BEGIN CERTIFICATE" in pem:
        from cryptography import x509

        public = x509.load_pem_x509_certificate(pem).public_key()
    else:
        public = serialization.load_pem_public_key(pem)
    if isinstance(public, rsa.RSAPublicKey):
        algorithm = "RS256"
    elif isinstance(public, ec.EllipticCurvePublicKey):
        algorithm = {256: "ES256", 384: "ES384", 521: "ES512"}[public.curve.key_size]
    else:
        raise ValueError(f"{path}: a service-account key has to be RSA or ECDSA")
    der = public.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    key_id = base64.urlsafe_b64encode(hashlib.sha256(der).digest()).rstrip(b"=")
    return Key(key_id.decode(), algorithm, public, private_key if private else None)
