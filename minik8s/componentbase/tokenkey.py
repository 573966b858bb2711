"""One key for service-account tokens: RSA or ECDSA, identified by the hash of its public key."""

import base64
import hashlib
from dataclasses import dataclass
from typing import Any

import jwt
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from jwt.algorithms import get_default_algorithms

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

    def sign(self, claims: dict[str, Any]) -> str:
        return jwt.encode(claims, jwt.Key.load(self.private, self.algorithm), headers={"kid": self.id})

    def claims(self, token: str) -> dict[str, Any] | None:
        """Return a token's claims if this key signed it, else None."""
        try:
            claims: dict[str, Any] = jwt.decode(
                token, jwt.Key.load(self.public, self.algorithm), options=_SIGNATURE_ONLY
            )
        except jwt.InvalidTokenError:
            return None
        return claims

    def jwk(self) -> dict[str, Any]:
        """Return the public key as a JSON Web Key."""
        fields: dict[str, Any] = get_default_algorithms()[self.algorithm].to_jwk(self.public, as_dict=True)
        fields.pop("key_ops", None)
        return {"use": "sig", "kid": self.id, "alg": self.algorithm, **fields}


def load(path: str, *, private: bool) -> Key:
    """Read a PEM private key, certificate or public key. A private key is kept only if ``private`` is set."""
    with open(path, "rb") as file:
        pem = file.read()
    private_key: Any = None
    if b"PRIVATE KEY" in pem:
        private_key = serialization.load_pem_private_key(pem, None)
        public: Any = private_key.public_key()
    elif b"BEGIN CERTIFICATE" in pem:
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


def header(token: str) -> dict[str, Any] | None:
    """Return a token's header, which is not verified; None if the token is no JWT."""
    try:
        return jwt.get_unverified_header(token)
    except jwt.InvalidTokenError:
        return None
