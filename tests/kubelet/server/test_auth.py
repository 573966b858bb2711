"""Tests of the kubelet's authentication, authorization and review caching."""

from typing import Any

import pytest

from minik8s.kubeclient import ApiError
from minik8s.kubelet.server.auth import AuthFilter, Denied, subresources


@pytest.mark.parametrize(
    ("path", "wanted"),
    [
        ("/exec/ns/pod/c", ["proxy"]),
        ("/", ["proxy"]),
        ("/pods", ["pods", "proxy"]),
        ("/podsx", ["proxy"]),
        ("/configz", ["configz", "proxy"]),
        ("/healthz/ping", ["healthz", "proxy"]),
        ("/metrics", ["metrics"]),
        ("/metrics/cadvisor", ["metrics"]),
        ("/stats/summary", ["stats"]),
        ("/logs/messages", ["log"]),
        ("/containerLogs/ns/pod/c", ["proxy"]),
    ],
)
def test_request_path_maps_to_node_subresources(path: str, wanted: list[str]) -> None:
    assert subresources(path) == wanted


class Reviews:
    """A fake API server for reviews: it allows the subresources in ``allowed`` and authenticates ``tokens``."""

    def __init__(self, *allowed: str, tokens: tuple[str, ...] = (), failing: bool = False) -> None:
        self.allowed, self.tokens, self.failing = allowed, tokens, failing
        self.asked: list[str] = []

    def resource(self, api_version: str, plural: str) -> Reviews:
        return self

    async def create(self, review: dict[str, Any]) -> dict[str, Any]:
        if self.failing:
            raise ApiError(500, {"message": "no"})
        spec = review["spec"]
        if review["kind"] == "TokenReview":
            self.asked.append(spec["token"])
            good = spec["token"] in self.tokens
            return {"status": {"authenticated": good, "user": {"username": "robot", "groups": ["g"]} if good else {}}}
        wanted = spec["resourceAttributes"]
        assert (wanted["resource"], wanted["name"]) == ("nodes", "n1")
        self.asked.append(f"{spec['user']} {wanted['verb']} {wanted['subresource']}")
        return {"status": {"allowed": wanted["subresource"] in self.allowed}}


class Connection:
    def __init__(self, name: str) -> None:
        self.name = name

    def subject(self) -> dict[str, list[str]] | None:
        return {"commonName": [self.name], "organizationName": ["team"]} if self.name else None


async def code(access: AuthFilter, path: str = "/pods", user: str = "", token: str = "", method: str = "GET") -> int:
    headers = [(b"authorization", f"Bearer {token}".encode())] if token else []
    try:
        await access.check({"connection": Connection(user), "headers": headers, "method": method, "path": path})
    except Denied as denied:
        return denied.code
    return 200


async def test_review_results_are_cached() -> None:
    reviews = Reviews("pods", tokens=("good",))
    access = AuthFilter(reviews, "n1")  # type: ignore[arg-type]
    for _ in range(3):
        assert await code(access, token="good") == 200
        assert await code(access, user="jane") == 200
        assert await code(access, "/exec/a/b/c", user="jane", method="POST") == 403
        assert await code(access, token="bad") == 401
    assert reviews.asked == ["good", "robot get pods", "jane get pods", "jane create proxy", "bad"]


async def test_client_certificate_takes_precedence_over_a_token() -> None:
    reviews = Reviews("pods", tokens=("good",))
    assert await code(AuthFilter(reviews, "n1"), user="jane", token="good") == 200  # type: ignore[arg-type]
    assert reviews.asked == ["jane get pods"]


async def test_requests_are_denied_when_reviews_fail() -> None:
    access = AuthFilter(Reviews("pods", failing=True), "n1")  # type: ignore[arg-type]
    assert await code(access, user="jane") == 500
    assert await code(access, token="any") == 401


async def test_always_allow_and_anonymous_modes_follow_their_flags() -> None:
    assert await code(AuthFilter(Reviews(), "n1", webhook=False), user="jane") == 200  # type: ignore[arg-type]
    assert await code(AuthFilter(Reviews("pods"), "n1", anonymous=True)) == 200  # type: ignore[arg-type]
    assert await code(AuthFilter(Reviews("pods"), "n1")) == 401  # type: ignore[arg-type]
    assert await code(AuthFilter(Reviews("pods", tokens=("t",)), "n1", tokens=False), token="t") == 401  # type: ignore[arg-type]
