"""Issues and verifies service account tokens. Upstream: ``pkg/serviceaccount``.

A token is bound to the account's UID, and optionally to a pod, Secret or node; it is invalid once one of them is
deleted. The non-expiring legacy tokens that the controller manager stores in Secrets are verified too.
"""

import base64
import hmac
import uuid
from collections.abc import Sequence
from typing import Any

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object, parse_time
from minik8s.apiserver.authentication.compact import without_whitespace
from minik8s.apiserver.authentication.user import AUTHENTICATED_GROUP, User
from minik8s.apiserver.cacher import Cacher
from minik8s.componentbase.tokenkeys import Keys
from minik8s.util.world import current_world

_PREFIX = "system:serviceaccount:"
_LEGACY_ISSUER = "kubernetes/serviceaccount"
_LEGACY = "kubernetes.io/serviceaccount/"
_INVALID_SINCE = "kubernetes.io/legacy-token-invalid-since"
#: Upstream's allowance for clock skew, applied to a token's times and to deletion timestamps.
_LEEWAY_SECONDS = 60
_CACHE_SIZE = 2048
#: A pod's projected token asks for the first lifetime but gets a year, so that clients that never reload it keep
#: working.
WARN_AFTER_SECONDS = 3607
EXTENDED_SECONDS = 365 * 24 * 3600
_INVALIDATED = "service account token has been invalidated"


class InvalidToken(Exception):
    """A bearer token is expired, bound to a deleted object or, if there is no message, not recognized at all."""


def user_name(namespace: str, name: str) -> str:
    return f"{_PREFIX}{namespace}:{name}"


class ServiceAccountTokens:
    """Issues and verifies service account tokens.

    New tokens name the first of ``issuers``; tokens from any of them are accepted. ``audiences`` are the API
    server's own audiences, by default the issuers.
    """

    def __init__(
        self,
        issuers: Sequence[str],
        keys: Keys,
        cacher: Cacher,
        *,
        audiences: Sequence[str] = (),
        extend: bool = True,
        most_seconds: float = 0,
    ) -> None:
        self.issuer = issuers[0]
        self._issuers = frozenset(issuers)
        self.audiences = tuple(audiences or issuers)
        self.extend = extend
        self.most_seconds = most_seconds
        self.keys = keys
        self._cacher = cacher
        self._verified: dict[str, Object] = {}

    @property
    def enabled(self) -> bool:
        return bool(self.keys)

    # --- signing

    def sign(
        self,
        account: Object,
        *,
        audiences: Sequence[str],
        seconds: int,
        bound: Object | None = None,
        node: Object | None = None,
    ) -> tuple[str, int]:
        """Return a token for the account, and the time by which to renew it. ``bound`` is the Pod, Secret or Node that
        it is bound to.
        """
        now = int(current_world().time())
        metadata = account["metadata"]
        private: Object = {
            "namespace": metadata["namespace"],
            "serviceaccount": {"name": metadata["name"], "uid": metadata["uid"]},
        }
        if bound is not None:
            private[bound["kind"].lower()] = {"name": bound["metadata"]["name"], "uid": bound["metadata"]["uid"]}
        if node is not None:
            private["node"] = {key: node["metadata"][key] for key in ("name", "uid") if key in node["metadata"]}
        lifetime = seconds
        if self._should_extend(audiences, seconds, bound):
            private["warnafter"] = now + seconds
            lifetime = EXTENDED_SECONDS
        claims = {
            "aud": list(audiences),
            "exp": now + lifetime,
            "iat": now,
            "iss": self.issuer,
            "jti": str(uuid.uuid4()),
            "kubernetes.io": private,
            "nbf": now,
            "sub": user_name(metadata["namespace"], metadata["name"]),
        }
        key = self.keys.signing()
        if key is None:
            raise InvalidToken("no --service-account-signing-key-file was given")
        return key.sign(claims), now + seconds

    def _should_extend(self, audiences: Sequence[str], seconds: int, bound: Object | None) -> bool:
        is_bound_to_pod = bound is not None and bound["kind"] == "Pod"
        return (
            self.extend and is_bound_to_pod and seconds == WARN_AFTER_SECONDS and set(audiences) <= set(self.audiences)
        )

    # --- verifying

    async def authenticate(self, token: str, audiences: Sequence[str] = ()) -> tuple[User, tuple[str, ...]]:
        """Return a token's service account user, and the requested audiences that it is valid for. Raises
        ``InvalidToken``.
        """
        claims = self._claims(token)
        target_audiences = audiences or self.audiences
        legacy = claims["iss"] == _LEGACY_ISSUER
        token_audiences = self.audiences if legacy else _as_list(claims.get("aud"))
        matched = tuple(audience for audience in target_audiences if audience in token_audiences)
        if not matched:
            actual = " ".join(map(quote, token_audiences))
            expected = " ".join(map(quote, target_audiences))
            raise InvalidToken(f"token audiences [{actual}] is invalid for the target audiences [{expected}]")
        if legacy:
            return await self._legacy_user(claims, token), matched
        now = current_world().time()
        if claims["exp"] + _LEEWAY_SECONDS <= now:
            raise InvalidToken("service account token has expired")
        if claims.get("nbf", 0) > now + _LEEWAY_SECONDS:
            raise InvalidToken("service account token is not valid yet")
        return await self._user(claims), matched

    def _claims(self, token: str) -> Object:
        """Verify a token's signature and return its claims. They are cached, because verifying costs more than the rest
        of a request.
        """
        claims = self._verified.get(token)
        if claims is not None:
            return claims
        claims = self.keys.claims(without_whitespace(token))
        if claims is None:
            raise InvalidToken
        issuer = claims.get("iss")
        if issuer != _LEGACY_ISSUER and (issuer not in self._issuers or not isinstance(claims.get("exp"), int)):
            raise InvalidToken
        if len(self._verified) >= _CACHE_SIZE:
            self._verified.clear()
        self._verified[token] = claims
        return claims

    async def _user(self, claims: Object) -> User:
        """Return the user of a bound token, after checking that its account and bound object still exist."""
        private = claims.get("kubernetes.io") or {}
        namespace = private.get("namespace", "")
        account = private.get("serviceaccount") or {}
        name = account.get("name", "")
        uid = account.get("uid", "")
        if claims.get("sub") != user_name(namespace, name):
            raise InvalidToken("sub claim is invalid")
        await self._require_account(namespace, name, uid)
        extra: dict[str, list[str]] = {}
        if claims.get("jti"):
            extra["authentication.kubernetes.io/credential-id"] = [f"JTI={claims['jti']}"]
        secret = private.get("secret")
        pod = private.get("pod")
        node = private.get("node")
        if secret:
            await self._require_bound_object("secrets", f"{namespace}/{secret.get('name')}", secret.get("uid", ""))
        if pod:
            await self._require_bound_object("pods", f"{namespace}/{pod.get('name')}", pod.get("uid", ""))
            extra["authentication.kubernetes.io/pod-name"] = [pod["name"]]
            extra["authentication.kubernetes.io/pod-uid"] = [pod["uid"]]
        if node:
            if not pod:  # in a pod's token, the node is only informational
                await self._require_bound_object("nodes", node.get("name", ""), node.get("uid", ""))
            extra["authentication.kubernetes.io/node-name"] = [node["name"]]
            if node.get("uid"):
                extra["authentication.kubernetes.io/node-uid"] = [node["uid"]]
        return User(claims["sub"], _groups(namespace), uid, extra)

    async def _legacy_user(self, claims: Object, token: str) -> User:
        """Return the user of a legacy token, after checking it against the Secret that stores it."""
        namespace = claims.get(f"{_LEGACY}namespace", "")
        name = claims.get(f"{_LEGACY}service-account.name", "")
        uid = claims.get(f"{_LEGACY}service-account.uid", "")
        secret_name = claims.get(f"{_LEGACY}secret.name", "")
        if claims.get("sub") != user_name(namespace, name):
            raise InvalidToken("sub claim is invalid")
        secret = await self._find("secrets", f"{namespace}/{secret_name}")
        if secret is None or "deletionTimestamp" in secret["metadata"]:
            raise InvalidToken(_INVALIDATED)
        stored_token = base64.b64decode((secret.get("data") or {}).get("token") or "")
        if not hmac.compare_digest(stored_token, token.encode()):
            raise InvalidToken("service account token does not match server's copy")
        if _INVALID_SINCE in (secret["metadata"].get("labels") or {}):
            location = f"secret {namespace}/{secret_name} for service account {namespace}/{name}"
            raise InvalidToken(f"the token in {location} has been marked invalid")
        await self._require_account(namespace, name, uid)
        return User(claims["sub"], _groups(namespace), uid)

    async def _require_account(self, namespace: str, name: str, uid: str) -> None:
        account = await self._find("serviceaccounts", f"{namespace}/{name}")
        if account is None:
            raise InvalidToken(f"serviceaccounts {quote(name)} not found")
        if _is_deleted(account):
            raise InvalidToken(f"service account {namespace}/{name} has been deleted")
        if account["metadata"].get("uid") != uid:
            actual_uid = account["metadata"].get("uid")
            raise InvalidToken(f"service account UID ({actual_uid}) does not match claim ({uid})")

    async def _require_bound_object(self, plural: str, key: str, uid: str) -> None:
        """Raise ``InvalidToken`` unless the object that a token is bound to still exists with the same UID."""
        obj = await self._find(plural, key)
        if obj is None or _is_deleted(obj) or obj["metadata"].get("uid") != uid:
            raise InvalidToken(_INVALIDATED)

    async def _find(self, plural: str, key: str) -> Object | None:
        cache = self._cacher.caches["minions" if plural == "nodes" else plural]
        entry = cache.get(key)
        if entry is None:
            # Another API server may have issued the token before this one's cache saw the object.
            await self._cacher.consistent()
            entry = cache.get(key)
        return None if entry is None else cache.codec.decode_body(entry.body)


def _groups(namespace: str) -> tuple[str, ...]:
    return ("system:serviceaccounts", f"system:serviceaccounts:{namespace}", AUTHENTICATED_GROUP)


def _as_list(value: Any) -> list[str]:
    return [value] if isinstance(value, str) else list(value or ())


def _is_deleted(obj: Object) -> bool:
    deleted = obj["metadata"].get("deletionTimestamp")
    return deleted is not None and parse_time(deleted) < current_world().time() - _LEEWAY_SECONDS
