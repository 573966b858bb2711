"""The set of keys that sign and verify service-account tokens.

``tokenkey`` loads PyJWT. It is imported with the first token, because the cluster's own components use certificates.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from minik8s.componentbase.tokenkey import Key

type Claims = dict[str, Any]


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
            from minik8s.componentbase import tokenkey  # noqa: PLC0415

            self._keys = {}
            for path in self._files:
                key = tokenkey.load(path, private=path == self._signing_file)
                known = self._keys.get(key.id)
                if known is None or known.private is None:
                    self._keys[key.id] = key
        return self._keys

    def signing(self) -> Key | None:
        return next((key for key in self.by_id().values() if key.private is not None), None)

    def claims(self, token: str) -> Claims | None:
        """Return a token's claims if any of the keys signed it, else None."""
        from minik8s.componentbase import tokenkey  # noqa: PLC0415

        if (header := tokenkey.header(token)) is None:
            return None
        key_id = header.get("kid")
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
