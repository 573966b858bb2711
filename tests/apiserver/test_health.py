"""What ``/livez``, ``/readyz`` and ``/healthz`` report."""

import pytest

from minik8s.apiserver.healthz import Health
from minik8s.apiserver.request import Request


class Server:
    """A health registry with one passing check and one that may fail."""

    def __init__(self, trouble: str | None) -> None:
        self.health = Health()
        self.asked = 0

        async def well() -> str | None:
            return None

        async def broken() -> str | None:
            self.asked += 1
            return trouble

        self.health.add("ping", well)
        self.health.add("store", broken)
        self.health.add("store-readiness", broken, ready_only=True)

    async def ask(self, target: str) -> tuple[int, str]:
        path, _, query = target.partition("?")
        scope = {"type": "http", "method": "GET", "path": path, "query_string": query.encode(), "headers": []}
        answer = await self.health.answer(Request(scope, None, None))  # type: ignore[arg-type]
        assert isinstance(answer.body, bytes)
        return answer.status, answer.body.decode()


@pytest.mark.parametrize(
    ("target", "status", "text"),
    [
        ("/livez", 500, "[+]ping ok\n[-]store failed: reason withheld\nlivez check failed\n"),
        ("/livez?exclude=store", 200, "ok"),
        ("/livez?exclude=store&verbose", 200, "[+]ping ok\n[+]store excluded: ok\nlivez check passed\n"),
        ("/livez/ping", 200, "ok"),
        ("/livez/store", 500, "internal server error: it burns\n"),
        ("/livez/store-readiness", 404, "404 page not found\n"),
        ("/health", 404, "404 page not found\n"),
    ],
)
async def test_only_a_checks_own_path_reveals_its_failure_reason(target: str, status: int, text: str) -> None:
    assert await Server("it burns").ask(target) == (status, text)


async def test_a_check_with_two_names_runs_once_and_unknown_excludes_warn() -> None:
    server = Server(None)
    _, text = await server.ask("/readyz?verbose&exclude=x&exclude=a")
    assert server.asked == 1
    assert text.splitlines()[-2:] == [
        'warn: some health checks cannot be excluded: no matches for "a","x"',
        "readyz check passed",
    ]
