"""Named health checks for ``/healthz``, ``/livez`` and ``/readyz``, with ``?verbose`` and ``?exclude=``.

Upstream: ``k8s.io/apiserver/pkg/server/healthz``.
"""

from collections.abc import Awaitable, Callable

from minik8s.apimachinery.errors import quote
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, page_not_found, text_response
from minik8s.componentbase.slis import HealthMetrics

type Check = Callable[[], Awaitable[str | None]]
HEALTH_PATHS = ("/healthz", "/livez", "/readyz")


class Health:
    """A registry of health checks. A check returns None if healthy, else the reason; ``ready_only`` checks apply only
    to ``/readyz``.
    """

    def __init__(self) -> None:
        #: Endpoint, such as ``livez`` -> its checks by name.
        self._checks: dict[str, dict[str, Check]] = {path[1:]: {} for path in HEALTH_PATHS}
        self.slis = HealthMetrics()

    def add(self, name: str, check: Check, *, ready_only: bool = False) -> None:
        for kind in ("readyz",) if ready_only else self._checks:
            self._checks[kind][name] = check

    async def answer(self, request: Request) -> Response:
        kind, _, check_name = request.info.path[1:].partition("/")
        checks = self._checks.get(kind)
        if checks is None or (check_name and check_name not in checks):
            return page_not_found()
        if check_name:
            problem = await checks[check_name]()
            return text_response("ok") if problem is None else text_response(f"internal server error: {problem}\n", 500)
        return await _run_checks(kind, checks, set(request.query_all("exclude")), "verbose" in request.query, self.slis)


async def _run_checks(
    kind: str, checks: dict[str, Check], excluded: set[str], verbose: bool, slis: HealthMetrics
) -> Response:
    """Run all checks except the ``excluded`` ones, and build the response for ``/healthz``, ``/livez`` or ``/readyz``
    (``kind``).

    The response lists each check if ``verbose`` is set or one fails. It withholds the reason for a failure, which
    only the check's own path, such as ``/readyz/etcd``, shows.
    """
    lines = []
    failed = False
    problems: dict[Check, str | None] = {}  # several names may share one check
    for name, check in checks.items():
        if name in excluded:
            lines.append(f"[+]{name} excluded: ok")
            continue
        if check not in problems:
            problems[check] = await check()
        healthy = problems[check] is None
        slis.observe(name, kind, healthy=healthy)
        failed = failed or not healthy
        lines.append(f"[+]{name} ok" if healthy else f"[-]{name} failed: reason withheld")
    if unknown := sorted(excluded - checks.keys()):
        names = ",".join(map(quote, unknown))
        lines.append(f"warn: some health checks cannot be excluded: no matches for {names}")
    if failed:
        return text_response("\n".join([*lines, f"{kind} check failed", ""]), 500)
    return text_response("\n".join([*lines, f"{kind} check passed", ""]) if verbose else "ok")
