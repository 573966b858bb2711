"""The client, REST mapper and error handling of one command invocation. Upstream: ``Factory`` in
``kubectl/pkg/cmd/util``.

A command is ``async def command(session, options) -> int`` with :func:`cli.command.declare`. :func:`execute` runs it
and turns every expected failure into one ``error:`` line and exit code 1.
"""

import gc
import json
import os
import sys
from collections.abc import Callable, Coroutine
from functools import cached_property, wraps
from typing import TYPE_CHECKING, Any, Concatenate

from minik8s.cli.flaggroups import GlobalOptions, LocalFlags
from minik8s.cli.flags import accepted_flags
from minik8s.cli.util.clientconfig import REQUEST_LOG_LEVEL, VerboseClient, check_server_version, load_config
from minik8s.cli.util.discovery import DiscoveryCache
from minik8s.cli.util.errors import CliError, UsageError, disk_hint, format_api_error
from minik8s.cli.util.restmapper import RESTMapper
from minik8s.cli.util.warnings import print_warnings
from minik8s.cluster import ClusterError
from minik8s.cluster.state import target
from minik8s.kubeclient.config.kubeconfig import NoKubeconfig
from minik8s.kubeclient.config.kubeconfigfile import ConfigError, MalformedConfig
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util.errors import error_text
from minik8s.util.formats.duration import parse_seconds
from minik8s.util.formats.reader import ReadError

if TYPE_CHECKING:
    from minik8s.kubeclient.config.kubeconfig import Config

type Command = Callable[[Session, Any], Coroutine[Any, Any, int]]

_DEFAULT_TIMEOUT = 30.0
#: Stands for ``--request-timeout=0``: a week.
_NO_TIMEOUT = 7 * 24 * 3600.0


def require(options: GlobalOptions, *flags: str) -> None:
    """Raise CliError unless all these flags were set."""
    missing = [flag for flag in flags if flag not in options.given]
    if missing:
        raise CliError("required flag(s) " + ", ".join(f'"{flag}"' for flag in missing) + " not set")


def one_name(options: GlobalOptions) -> str:
    """Return the command's single NAME argument. Raises UsageError unless there is exactly one."""
    words = options.words[: options.before_dash]
    if len(words) != 1:
        raise UsageError(f"exactly one NAME is required, got {len(words)}")
    return words[0]


def target_of(options: GlobalOptions) -> target.Target:
    """Return the cluster that the flags and the environment name. Raises CliError unless that is exactly one."""
    try:
        overridden = bool(options.server or options.cluster)
        return target.resolve(options.cluster_name, options.kubeconfig, options.context, overridden=overridden)
    except ClusterError as error:
        raise CliError(str(error)) from None


def kubeconfig_path(options: GlobalOptions) -> str | None:
    """Return the file of :func:`target_of`, for a command that edits it. None stands for kubectl's rules."""
    try:
        return target.kubeconfig_file(options.cluster_name, options.kubeconfig)
    except ClusterError as error:
        raise CliError(str(error)) from None


def _load_config(options: GlobalOptions) -> Config:
    resolved = target_of(options)
    return load_config(options, resolved.kubeconfig, resolved.context)


class Session:
    """Holds a command's kubeconfig, client and REST mapper, each created on first use.

    The client blocks and needs no event loop, since importing asyncio takes as long as everything else. Code that
    needs concurrency or a timeout is decorated with :func:`concurrent`, which gives it a loop and an asynchronous
    session.
    """

    def __init__(self, options: GlobalOptions, *, concurrent: bool = False) -> None:
        self.options = options
        self.concurrent = concurrent
        self.warned: set[str] = set()

    @cached_property
    def config(self) -> Config:
        return _load_config(self.options)

    @cached_property
    def namespace(self) -> str:
        return self.options.namespace or self.config.namespace

    @cached_property
    def client(self) -> Client:
        timeout = request_timeout(self.options)
        blocking = not self.concurrent
        kind = VerboseClient if self.options.v >= REQUEST_LOG_LEVEL else Client
        client = kind(self.config, user_agent="mk8s", timeout=timeout, blocking=blocking)
        if isinstance(client, VerboseClient):
            client.verbosity = self.options.v
        client.on_warning = self._warn
        return client

    @cached_property
    def mapper(self) -> RESTMapper:
        folder = os.environ.get("KUBECACHEDIR", "") if "cache-dir" not in self.options.given else self.options.cache_dir
        return RESTMapper(self.client, DiscoveryCache(folder or os.path.expanduser("~/.kube/cache"), self.config))

    def forget_discovery(self) -> None:
        """Have the next use of :attr:`mapper` discover the kinds again."""
        vars(self).pop("mapper", None)

    def _warn(self, header: str) -> None:
        print_warnings(self.warned, header)

    async def close(self) -> None:
        if "client" in self.__dict__:
            await self.client.close()


def concurrent[**P, T](
    part: Callable[Concatenate[Session, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Session, P], Coroutine[Any, Any, T]]:
    """Decorate a command, or a part of one, so that it runs on an event loop with an asynchronous session."""

    @wraps(part)
    async def run(session: Session, /, *args: P.args, **kwargs: P.kwargs) -> T:
        if session.concurrent:
            return await part(session, *args, **kwargs)
        import asyncio  # noqa: PLC0415

        from minik8s.util.threads import ThreadPerJob  # noqa: PLC0415

        async def on_loop() -> T:
            asyncio.get_running_loop().set_default_executor(ThreadPerJob())
            inner = Session(session.options, concurrent=True)
            inner.warned = session.warned
            if "config" in session.__dict__:  # a cluster that starts or stops meanwhile must not change the target
                inner.config = session.config
            try:
                return await part(inner, *args, **kwargs)
            finally:
                await inner.close()

        return asyncio.run(on_loop())

    return run


async def with_timeout[**P, T](
    session: Session, seconds: float, part: Callable[Concatenate[Session, P], Coroutine[Any, Any, T]], *args: Any
) -> T:
    """Run ``part(session, *args)`` and return its result. Raises TimeoutError after ``seconds`` (0: no timeout)."""
    if seconds:
        return await _run_with_timeout(session, seconds, part, *args)
    return await part(session, *args)  # type: ignore[call-arg]


@concurrent
async def _run_with_timeout(session: Session, seconds: float, part: Any, *args: Any) -> Any:
    import asyncio  # noqa: PLC0415

    async with asyncio.timeout(seconds):
        return await part(session, *args)


def request_timeout(options: GlobalOptions) -> float:
    """Return ``--request-timeout`` in seconds. The flag takes a duration or a plain number."""
    if "request-timeout" not in options.given:
        return _DEFAULT_TIMEOUT
    text = options.request_timeout
    try:
        return (float(text) if text.isdigit() else parse_seconds(text)) or _NO_TIMEOUT
    except ValueError:
        raise CliError(
            "Invalid timeout value. Timeout must be a single integer in seconds, or an integer followed by a "
            "corresponding time unit (e.g. 1s | 2m | 3h)"
        ) from None


def _run_without_loop(coroutine: Coroutine[Any, Any, int]) -> int:
    """Run a coroutine that never suspends, without an event loop, and return its result."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return int(stop.value)
    coroutine.close()
    raise RuntimeError("the command needs an event loop: decorate it with @concurrent")


def execute(command: Command, options: GlobalOptions) -> int:
    """Run ``command`` in a new session and return its exit code. An expected failure prints an error and returns 1."""

    async def connected() -> int:
        session = Session(options)
        gc.enable()  # a command such as `get --watch` may run for days
        try:
            if options.match_server_version and not LocalFlags.of(options).local:
                await check_server_version(session.client)
            code = await command(session, options)
            if session.warned and options.warnings_as_errors:
                number = len(session.warned)
                raise CliError(f"{number} warning{'s' if number > 1 else ''} received")
            return code
        finally:
            await session.close()

    for flag in accepted_flags(type(options)):
        if flag.deprecated and flag.name in options.given:
            print(f"Flag --{flag.name} has been deprecated, {flag.deprecated}", file=sys.stderr)
    try:
        return _run_without_loop(connected())
    except CliError as error:
        print(error if error.bare else f"error: {error}", file=sys.stderr)
        if isinstance(error, UsageError):
            print(f"See 'mk8s {options.command} -h' for help and examples", file=sys.stderr)
    except Exception as error:
        print(format_error(error, options), file=sys.stderr)
    return 1


def format_error(error: Exception, options: GlobalOptions) -> str:
    """Return the user-facing message for an expected error. Any other exception is a bug and is raised again."""
    if isinstance(error, ApiError) and error.code == 401:
        return "\n".join(filter(None, (format_api_error(error), _clock_problem(error, _load_config(options)))))
    if isinstance(error, ApiError):
        return format_api_error(error)
    if isinstance(error, NoKubeconfig) and not options.kubeconfig:
        return f"error: {error}; 'mk8s up' starts a cluster here"
    if isinstance(error, MalformedConfig):
        return f"error: {error.with_remedy()}"
    if isinstance(error, ConfigError | ReadError):
        return f"error: {error}"
    if isinstance(error, TransportError):
        config = _load_config(options)
        server = config.server
        reason = error_text(error)
        message = f"error: the server {server} cannot be reached: {reason}"
        if clock_problem := _clock_problem(error, config):
            return f"{message}\n{clock_problem}"
        return f"{message} (is the cluster up? try 'mk8s status'){disk_hint()}"
    if isinstance(error, CliError):
        return f"error: {error}"
    raise error


def _clock_problem(error: ApiError | TransportError, config: Config) -> str:
    from minik8s.cluster.certs import validity  # noqa: PLC0415

    return validity.of_connection(error, config.ca, config.cert)


def pretty_json(value: Any, *, sort: bool = True) -> str:
    """Serialize to JSON indented by four spaces, as kubectl does.

    Keys are sorted unless ``sort`` is false, which keeps the field order of manifests built by ``mk8s create``.
    """
    return json.dumps(value, indent=4, sort_keys=sort, ensure_ascii=False)
