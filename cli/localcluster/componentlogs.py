"""``mk8s logs COMPONENT``: prints or follows the log of a local cluster's component."""

import sys
from collections.abc import Iterator

from minik8s.cli.flaggroups import SelectorFlags
from minik8s.cli.localcluster.lookup import home_of
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, with_timeout
from minik8s.cluster import ClusterError
from minik8s.cluster.operations import faults
from minik8s.cluster.providers.interface import Provider
from minik8s.cluster.providers.registry import provider_of
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError

_PREFIX = "component/"
#: How long to ask for a pod of the same name. The log that is wanted may be that of a hung API server.
_POD_TIMEOUT = 5.0
_POD_FLAGS = {"all-containers", "all-pods", "container", "limit-bytes", "prefix", "previous"}
_POD_FLAGS |= {"since", "since-time", "timestamps"}


async def print_log(session: Session, options: SelectorFlags, *, tail: int, follow: bool) -> bool:
    """Print the log of the component that the command names. Return False if it is about pods."""
    try:
        selected = await select(session, options)
        if selected:
            provider, name = selected
            write(provider.logs.log(name, tail=tail, follow=follow))
    except ClusterError as error:
        raise CliError(str(error)) from None
    return selected is not None


def write(log: Iterator[bytes]) -> None:
    for data in log:
        sys.stdout.buffer.write(data.replace(b"\x1b", b"^["))  # components log names and messages that users chose
        sys.stdout.buffer.flush()


async def select(session: Session, options: SelectorFlags) -> tuple[Provider, str] | None:
    """Return the provider and the name of the component that the command names, or None if it is about pods.

    A pod wins over a component of the same name, unless the name is written ``component/NAME``.
    """
    word = options.words[0] if len(options.words) == 1 and not options.selector else ""
    name = word.removeprefix(_PREFIX)
    explicit = word.startswith(_PREFIX)
    if not name or ("/" in name and not explicit):
        return None
    home = home_of(session.config)
    if home is None:
        if explicit:
            raise CliError("the cluster is not one of this user's on this machine")
        return None
    try:
        provider = provider_of(home)
        known = provider.logs.logged()
    except ClusterError:
        if explicit:
            raise
        return None  # a pod's log needs only the API
    is_component = any(f"{component}-".startswith(f"{name}-") for component in known)
    if not explicit and (not is_component or await _is_pod(session, name)):
        return None
    name = faults.resolve(name, known)
    if unsupported := sorted(options.given & _POD_FLAGS):
        raise CliError(f"--{unsupported[0]} is for pods; the log of the component {name} takes -f and --tail")
    return provider, name


async def _is_pod(session: Session, name: str) -> bool:
    async def get(session: Session) -> None:
        await session.client.resource("v1", "pods").get(name, session.namespace)

    try:
        await with_timeout(session, _POD_TIMEOUT, get)
    except (ApiError, TransportError, TimeoutError) as error:
        if isinstance(error, ApiError) and error.code < 500:
            return not error.not_found
        reason = str(error) or "the API server does not answer"
        print(f"cannot look for a pod named {name} ({reason}); this is the component's log", file=sys.stderr)
        return False
    return True
