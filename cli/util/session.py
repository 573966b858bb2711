"""One invocation against one cluster: the client, the mapper of names, and how failure ends.

A command is ``async def command(session: Session, options: Options) -> int`` with a row in :mod:`cli.table`;
:func:`execute` runs it and turns every expected failure into one ``error:`` line and exit code 1.
"""

import gc
import os
import sys
from collections.abc import Callable, Coroutine
from functools import cached_property
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from minik8s.cli.printers.terminal import escaped
from minik8s.cli.util.flags import Options

if TYPE_CHECKING:
    from minik8s.cli.resource.restmapper import RESTMapper
    from minik8s.componentbase.kubeconfig import Config
    from minik8s.kubeclient.rest import Client

Command = Callable[["Session", Options], Coroutine[Any, Any, int]]

_P = ParamSpec("_P")
_T = TypeVar("_T")


class CliError(Exception):
    """What the user did or met cannot go on; printed as ``error: <text>`` (``bare``: as the text alone)."""

    def __init__(self, text: str, *, bare: bool = False) -> None:
        super().__init__(text)
        self.bare = bare


class UsageError(CliError):
    """The words do not fit the command; its help is named too."""


def say_error(text: str) -> None:
    """On standard error, behind what was printed before."""
    sys.stdout.flush()
    print(text, file=sys.stderr, flush=True)


def require(options: Options, *flags: str) -> None:
    missing = [flag for flag in flags if flag not in options.given]
    if missing:
        raise CliError("required flag(s) " + ", ".join(f'"{flag}"' for flag in missing) + " not set")


def one_name(options: Options) -> str:
    """The only word of a command that takes a name and nothing else."""
    words = options.words[: options.before_dash]
    if len(words) != 1:
        raise UsageError(f"exactly one NAME is required, got {len(words)}")
    return words[0]


def kubeconfig_path(options: Options) -> str | None:
    """``--kubeconfig``, else $KUBECONFIG (None: kubeclient reads it), else the local cluster's, else ``~/.kube/config``."""
    if options.kubeconfig:
        return options.kubeconfig
    if os.environ.get("KUBECONFIG"):
        return None
    from minik8s.cluster import ClusterError, selection

    home = os.environ.get("MK8S_HOME") or os.path.expanduser("~/.mk8s")
    try:
        local = os.path.join(home, selection.cluster(options.cluster_name or None, "--cluster-name"), "kubeconfig")
    except ClusterError as error:
        if os.path.exists(os.path.expanduser("~/.kube/config")):
            return None
        raise CliError(str(error)) from None
    return local if os.path.exists(local) else None


class Session:
    """The kubeconfig, the client and the REST mapper, each made when it is first asked for.

    Calls follow one another and need no event loop, which would take as long to load as all the rest. A part that does several
    things at once, or waits with a deadline, is :func:`concurrent`: it gets a loop, and a session with a client for it.
    """

    def __init__(self, options: Options, *, concurrent: bool = False) -> None:
        self.options, self.concurrent = options, concurrent
        self.warned: set[str] = set()

    @cached_property
    def config(self) -> "Config":
        from minik8s.cli.util.clientconfig import configured

        return configured(self.options, kubeconfig_path(self.options))

    @cached_property
    def namespace(self) -> str:
        return self.options.namespace or self.config.namespace

    @cached_property
    def client(self) -> "Client":
        from minik8s.cli.util.clientconfig import CALLS, VerboseClient
        from minik8s.kubeclient.rest import Client

        patience, blocking = _patience(self.options), not self.concurrent
        kind = VerboseClient if self.options.v >= CALLS else Client
        client = kind(self.config, user_agent="mk8s", timeout=patience, blocking=blocking)
        if isinstance(client, VerboseClient):
            client.verbosity = self.options.v
        client.on_warning = self._warn
        return client

    @cached_property
    def mapper(self) -> "RESTMapper":
        from minik8s.cli.resource.discovery import DiscoveryCache
        from minik8s.cli.resource.restmapper import RESTMapper

        folder = os.environ.get("KUBECACHEDIR", "") if "cache-dir" not in self.options.given else self.options.cache_dir
        return RESTMapper(self.client, DiscoveryCache(folder or os.path.expanduser("~/.kube/cache"), self.config))

    def _warn(self, header: str) -> None:
        """Show what the server warns of (``299 - "text"``), each thing once."""
        import re

        for quoted in re.findall(r'299 \S+ "((?:[^"\\]|\\.)*)"', header):
            text = re.sub(r"\\(.)", r"\1", quoted)
            if text not in self.warned:
                self.warned.add(text)
                say_error(f"Warning: {escaped(text)}")

    async def close(self) -> None:
        if "client" in self.__dict__:
            await self.client.close()


def concurrent(
    part: Callable[Concatenate[Session, _P], Coroutine[Any, Any, _T]],
) -> Callable[Concatenate[Session, _P], Coroutine[Any, Any, _T]]:
    """Of a command or a part of one: runs it on an event loop."""

    async def run(session: Session, /, *args: _P.args, **kwargs: _P.kwargs) -> _T:
        if session.concurrent:
            return await part(session, *args, **kwargs)
        import asyncio

        async def on_loop() -> _T:
            inner = Session(session.options, concurrent=True)
            inner.warned = session.warned
            try:
                return await part(inner, *args, **kwargs)
            finally:
                await inner.close()

        return asyncio.run(on_loop())

    return run


async def within(
    session: Session, seconds: float, part: Callable[Concatenate[Session, _P], Coroutine[Any, Any, _T]], *args: Any
) -> _T:
    """What ``part`` returns. Raises TimeoutError after so many seconds (0: never)."""
    return await (_limited(session, seconds, part, *args) if seconds else part(session, *args))  # type: ignore[call-arg]


@concurrent
async def _limited(session: Session, seconds: float, part: Any, *args: Any) -> Any:
    import asyncio

    async with asyncio.timeout(seconds):
        return await part(session, *args)


def _patience(options: Options) -> float:
    """``--request-timeout`` in seconds; it may be a bare number."""
    if "request-timeout" not in options.given:
        return 30.0
    from minik8s.componentbase.flags import duration

    text = options.request_timeout
    try:
        return (float(text) if text.isdigit() else duration(text)) or 7 * 24 * 3600.0
    except ValueError:
        raise CliError(
            "Invalid timeout value. Timeout must be a single integer in seconds, or an integer followed by a "
            "corresponding time unit (e.g. 1s | 2m | 3h)"
        ) from None


def _at_once(coroutine: Coroutine[Any, Any, int]) -> int:
    """The result of a coroutine all of whose calls block."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        return int(done.value)
    coroutine.close()
    raise RuntimeError("the command waits for an event loop; what does so is @concurrent")


def execute(command: Command, options: Options) -> int:
    """Run ``command`` to its exit code: 0, 1 after an ``error:`` line, 130 after Ctrl-C."""

    async def connected() -> int:
        session = Session(options)
        gc.enable()  # this may go on for days: `get --watch`
        try:
            code = await command(session, options)
            if session.warned and options.warnings_as_errors:
                number = len(session.warned)
                raise CliError(f"{number} warning{'s' if number > 1 else ''} received")
            return code
        finally:
            await session.close()

    try:
        return _at_once(connected())
    except CliError as error:
        print(error if error.bare else f"error: {error}", file=sys.stderr)
        if isinstance(error, UsageError):
            print(f"See 'mk8s {options.command} -h' for help and examples", file=sys.stderr)
    except Exception as error:
        print(explained(error, options), file=sys.stderr)
    return 1


def explained(error: Exception, options: Options) -> str:
    """What the client library says no with; anything else is a defect of ours and goes on."""
    from minik8s.cli.util.clientconfig import configured
    from minik8s.componentbase.kubeconfig import ConfigError, NoKubeconfig
    from minik8s.componentbase.reader import ReadError
    from minik8s.kubeclient.rest import ApiError
    from minik8s.kubeclient.wire import TransportError

    if isinstance(error, ApiError):
        return said_by_server(error)
    if isinstance(error, NoKubeconfig) and not options.kubeconfig:
        return f"error: {error}; 'mk8s up' starts a cluster here"
    if isinstance(error, ConfigError | ReadError):
        return f"error: {error}"
    if isinstance(error, TransportError):
        server = configured(options, kubeconfig_path(options)).server
        why = str(error) or type(error).__name__
        return f"error: the server {server} cannot be reached: {why} (is the cluster up? try 'mk8s status')"
    if isinstance(error, CliError):
        return f"error: {error}"
    raise error


def said_by_server(error: Any, doing: str = "", *, alone: bool = True) -> str:
    """kubectl's form: ``Error from server (NotFound): pods "x" not found``, an Invalid one that stands alone with its causes.

    ``doing`` is such as ``creating "web.yaml"``.
    """
    details = error.status.get("details") or {}
    if error.reason == "Invalid" and details and alone:
        return _invalid(details)
    if error.reason == "Unauthorized":
        return f"error: You must be logged in to the server ({error.message})"
    reason = f" ({error.reason})" if error.reason else ""
    during = f"error when {doing}: " if doing else ""
    return f"Error from server{reason}: {during}{error.message}"


def _invalid(details: Any) -> str:
    subject = f'The {details["kind"]} "{details.get("name", "")}"' if details.get("kind") else "The request"
    causes = list(dict.fromkeys(f"{c.get('field', '')}: {c.get('message', '')}" for c in details.get("causes") or []))
    if not causes:
        return f"{subject} is invalid"
    return f"{subject} is invalid: " + (causes[0] if len(causes) == 1 else "".join(f"\n* {cause}" for cause in causes))


class Failures:
    """What the server refused of several objects: one bad object does not keep the others from being written."""

    def __init__(self) -> None:
        self._errors: list[tuple[Any, str]] = []

    def add(self, error: Any, doing: str = "") -> None:
        """``doing``: such as ``creating "web.yaml"``."""
        self._errors.append((error, doing))

    def __str__(self) -> str:
        return ", ".join(error.message for error, _ in self._errors)

    def told(self) -> int:
        """Print them; the exit code."""
        sys.stdout.flush()
        alone = len(self._errors) == 1
        for error, doing in self._errors:
            print(said_by_server(error, doing, alone=alone), file=sys.stderr)
        return 1 if self._errors else 0


def pretty_json(value: Any, *, sort: bool = True) -> str:
    """Four spaces and sorted keys, as kubectl prints JSON (unsorted: what it has made itself)."""
    import json

    return json.dumps(value, indent=4, sort_keys=sort, ensure_ascii=False)
