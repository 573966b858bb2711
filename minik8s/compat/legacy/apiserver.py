"""Released API server functions that the server itself no longer uses."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar

from minik8s.apiserver.admission.chain import Attributes, Step
from minik8s.apiserver.app import App
from minik8s.apiserver.audit import auditor
from minik8s.apiserver.audit.event import Backend
from minik8s.apiserver.audit.policy import Policy
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization import Authorizer, impersonation
from minik8s.apiserver.authorization.action import forbidden
from minik8s.apiserver.context import Context
from minik8s.apiserver.metrics import Histogram, Labels
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response
from minik8s.apiserver.routes import groups
from minik8s.apiserver.tracing.admission import traced_steps

T = TypeVar("T")


class AuditedApp(App):
    """The application with an audit policy and backends."""

    def __init__(self, context: Context, rules: Policy, logs: Sequence[Backend]) -> None:
        super().__init__(context, auditor.PolicyAuditor(rules, logs))


def audited(context: Context) -> App:
    """Return the application, audited as the options say."""
    return App(context, auditor.from_options(context.options))


def build(context: Context) -> App:
    """Return the routers without authentication or authorization."""
    app = App(context)
    del app.user_middleware[1:]
    return app


def answer(request: Request, context: Context) -> Response | None:
    """Return the discovery document for the request's path, or None for any other path."""
    match request.info.path.removesuffix("/").split("/")[1:]:
        case ["api"]:
            return groups.core_versions(request, context)
        case ["apis"]:
            return groups.group_list(request, context)
        case ["api", version]:
            return groups.resource_list(request, context, version)
        case ["apis", group]:
            return groups.api_group(request, context, group)
        case ["apis", group, version]:
            return groups.resource_list(request, context, version, group)
    return None


def impersonated(request: Request, authorizer: Authorizer) -> User:
    """Return the user that the request impersonates. Raises 403 if that is not allowed."""
    user, actions = impersonation.requested(request)
    for action in actions:
        if not authorizer.allows(request.user, action):
            raise forbidden(request.user, action, authorizer.decide(request.user, action)[1])
    return user


class Undecided(BaseException):
    """Tells ``settled`` to await ``ask`` and retry, or to call ``refuse`` if ``key`` was asked before."""

    def __init__(self, key: Any, ask: Callable[[], Awaitable[None]], refuse: Callable[[], None]) -> None:
        super().__init__()
        self.key = key
        self.ask = ask
        self.refuse = refuse


async def settled(step: Callable[[], Awaitable[T]]) -> T:
    """Await ``step`` until it no longer raises ``Undecided``."""
    seen_keys: set[Any] = set()
    while True:
        try:
            return await step()
        except Undecided as undecided:
            question = undecided
        if question.key in seen_keys:
            question.refuse()
        else:
            seen_keys.add(question.key)
            await question.ask()


def head(out: list[str], name: str, kind: str, help: str) -> None:
    """Append a metric's HELP and TYPE lines."""
    out += (f"# HELP {name} {help}", f"# TYPE {name} {kind}")


def labels(names: Labels, values: Labels, more: str = "") -> str:
    """Format a label set in Prometheus' text format."""
    escaped = (value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n") for value in values)
    pairs = [f'{name}="{value}"' for name, value in zip(names, escaped, strict=True)]
    return "{" + ",".join(filter(None, [*pairs, more])) + "}"


def render_histogram(out: list[str], name: str, names: Labels, key: Labels, histogram: Histogram) -> None:
    """Append a histogram's bucket, sum and count lines."""
    for bound, count in histogram.buckets():
        le = f'le="{bound}"'
        out.append(f"{name}_bucket{labels(names, key, le)} {count}")
    out.append(f"{name}_sum{labels(names, key)} {histogram.total:.6f}")
    out.append(f"{name}_count{labels(names, key)} {sum(histogram.counts)}")


async def run_phase(steps: Sequence[Step], attributes: Attributes, *, mutating: bool) -> None:
    """Call the plugins' bound ``admit`` or ``validate`` methods in order, as a child of the active span."""
    with traced_steps(steps, mutating) as traced:
        for step in traced:
            await step(attributes)
