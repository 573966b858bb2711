"""Pod-bound service account tokens from TokenRequest, renewed at 80% of their lifetime or after a day.

Upstream: ``pkg/kubelet/token``.
"""

import logging

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject, parse_time
from minik8s.kubeclient import Client
from minik8s.util.backoff import Backoff
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

_DEFAULT_SECONDS = 3600
_DAY = 24 * 3600.0
_RENEW_FRACTION = 0.8
_SKEW_SECONDS = 60.0
_RETRY = Backoff(1.0, cap=20.0)


class _Token:
    def __init__(self, value: str, issued: float, expires: float) -> None:
        self.value = value
        self.issued = issued
        self.expires = expires
        self.renew_at = issued + min((expires - issued) * _RENEW_FRACTION, _DAY)
        self.failed_renewals = 0

    def renewal_in(self) -> float:
        """Return the seconds until the next attempt to renew the token."""
        return max(_RETRY.delay(self.failed_renewals), self.renew_at - current_world().time())


class TokenManager:
    """Caches service account tokens by pod, audience and lifetime."""

    def __init__(self, client: Client) -> None:
        self._accounts = client.resource("v1", "serviceaccounts")
        self._tokens: dict[tuple[str, str, int], _Token] = {}

    @staticmethod
    def _key(pod: v1.Pod, source: ReadOnlyObject) -> tuple[str, str, int]:
        seconds = int(source.get("expirationSeconds") or _DEFAULT_SECONDS)
        return pod["metadata"]["uid"], source.get("audience") or "", seconds

    async def ensure(self, pod: v1.Pod, source: ReadOnlyObject) -> None:
        """Request a token unless the cached one is fresh. If renewal fails, the old token is kept until it expires."""
        key = self._key(pod, source)
        token = self._tokens.get(key)
        now = current_world().time()
        # After the clock was set back, an API server on this machine would find the token not valid yet.
        if token is not None and token.issued <= now < token.renew_at:
            return
        try:
            self._tokens[key] = await self._request(pod, key)
        except Exception:
            if token is not None:
                token.failed_renewals += 1
            if token is None or now >= token.expires:
                raise
            log.warning("token of pod %s not renewed", pod["metadata"]["name"], exc_info=True)

    async def _request(self, pod: v1.Pod, key: tuple[str, str, int]) -> _Token:
        """Create a TokenRequest for the pod's service account, bound to the pod."""
        _, audience, seconds = key
        meta = pod["metadata"]
        request: Object = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "spec": {
                "expirationSeconds": seconds,
                "boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": meta["name"], "uid": meta["uid"]},
            },
        }
        if audience:
            request["spec"]["audiences"] = [audience]
        name = pod["spec"].get("serviceAccountName") or "default"
        issued = current_world().time()
        response = await self._accounts.create(request, meta["namespace"], name=name, subresource="token")
        status = response["status"]
        expires = parse_time(status["expirationTimestamp"])
        clocks_agree = issued < expires <= issued + seconds + _SKEW_SECONDS
        return _Token(status["token"], issued, expires if clocks_agree else issued + seconds)

    def get(self, pod: v1.Pod, source: ReadOnlyObject) -> str:
        return self._tokens[self._key(pod, source)].value

    def expires(self, pod: v1.Pod, source: ReadOnlyObject) -> float:
        return self._tokens[self._key(pod, source)].expires

    def renewal_in(self, uid: str) -> float | None:
        """Return the seconds until one of the pod's tokens needs renewal, or None if it has none."""
        return min((token.renewal_in() for key, token in self._tokens.items() if key[0] == uid), default=None)

    def forget(self, uid: str) -> None:
        for key in [k for k in self._tokens if k[0] == uid]:
            del self._tokens[key]
