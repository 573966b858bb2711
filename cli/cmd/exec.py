"""``mk8s exec`` and ``attach``: connect the terminal to a container's process. Upstream: ``kubectl/pkg/cmd/exec`` and
``attach``.
"""

import asyncio
import contextlib
import json
import os
import signal
import sys
import termios
import threading
import tty
from collections.abc import Callable, Coroutine, Iterator
from concurrent import futures
from functools import partial
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.cmd.detach import DetachKeys
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import AttachFlags, DetachFlags, FileFlags, PodRunningTimeoutFlags
from minik8s.cli.resource import manifests, pods
from minik8s.cli.util.errors import CliError, UsageError, print_error
from minik8s.cli.util.session import Session, concurrent
from minik8s.kubeclient import streams
from minik8s.kubeclient.rest import ApiError

PROTOCOLS = ["v5.channel.k8s.io", "v4.channel.k8s.io"]
_CHUNK = 1 << 15


class _Interrupted(CliError):
    """A session failed after some of its output was written, so that nothing can take its place."""


class ExecOptions(FileFlags, PodRunningTimeoutFlags, AttachFlags):
    filename: list[str] = flags.string_slice("a manifest that names the pod or workload", short="f")


@declare(
    "exec",
    ExecOptions,
    usage="(POD | TYPE/NAME) [-c CONTAINER] [flags] -- COMMAND [args...]",
    examples="""
    mk8s exec web-0 -- date
    mk8s exec -it deploy/web -- sh
    """,
)
async def execute(session: Session, options: ExecOptions) -> int:
    """Run a command in a container and return its exit code."""
    split = len(options.words) if options.before_dash is None else options.before_dash
    target = options.words[:split]
    command = options.words[split:]
    if options.filename:
        [(_, manifest), *others] = manifests.required(options)
        if others:
            raise CliError("cannot exec into multiple objects at a time")
        target = [f"{manifest['kind']}/{manifest['metadata']['name']}", *target]
    if not target:
        raise CliError("pod, type/name or --filename must be specified")
    if len(target) > 1:
        raise UsageError("exec [POD] [COMMAND] is not supported anymore. Use exec [POD] -- [COMMAND] instead")
    if not command:
        raise CliError("you must specify at least one command for the container")

    pod = await pods.pod_of(session, target[0])
    pods.check_not_completed(pod, "exec into")
    pods.check_container(pod, options.container)
    container = options.container or pods.default_container(pod, quiet=options.quiet)
    return await connect(session, options, pod, container, command)


class AttachOptions(PodRunningTimeoutFlags, AttachFlags, DetachFlags):
    """The command has no flags of its own."""


@declare("attach", AttachOptions, usage="(POD | TYPE/NAME) -c CONTAINER", examples="mk8s attach web-0 -i -t")
async def attach(session: Session, options: AttachOptions) -> int:
    if not options.words:
        raise CliError("at least 1 argument is required for attach")
    if len(options.words) > 2:
        raise UsageError("only POD or TYPE/NAME is expected")
    pod = await pods.pod_of(session, "/".join(options.words))
    return await attach_to(session, options, pod)


async def attach_to(session: Session, options: AttachFlags, pod: Object) -> int:
    """Attach to the main process of one of the pod's containers, and return its exit code."""
    pods.check_container(pod, options.container, "cannot attach to the container: ")
    pods.check_not_completed(pod, "attach")

    container = options.container or pods.default_container(pod, quiet=options.quiet)
    fields = ("containers", "initContainers", "ephemeralContainers")
    spec = next(c for field in fields for c in pod["spec"].get(field) or [] if c["name"] == container)
    if options.tty and not spec.get("tty"):
        options.tty = False
        if not options.quiet:
            print(f"error: Unable to use a TTY - container {container} did not allocate one", file=sys.stderr)
    if options.stdin and not options.quiet and options.command == "attach":
        print("If you don't see a command prompt, try pressing enter.", file=sys.stderr)
    return await connect(session, options, pod, container, None)


async def attach_or_log(session: Session, options: AttachFlags, pod: Object) -> int:
    """Attach to a container that was just started. If that fails, for example because it has exited, stream its log."""
    meta = pod["metadata"]
    try:
        return await attach_to(session, options, pod)
    except _Interrupted:
        raise
    except (ApiError, CliError) as error:
        print_error(f"warning: couldn't attach to pod/{meta['name']}, falling back to streaming logs: {error}")
    path = session.client.resource("v1", "pods").path(meta["namespace"], meta["name"], "log")
    params = {"container": options.container, "follow": "true"}
    async for chunk in session.client.stream(path, params=params):
        sys.stdout.buffer.write(chunk)
        sys.stdout.buffer.flush()
    return 0


@concurrent
async def connect(
    session: Session, options: AttachFlags, pod: Object, container: str, command: list[str] | None
) -> int:
    """Run ``command`` in the container, or attach if it is None, with our standard streams. Return the exit code."""
    if options.tty and not (options.stdin and sys.stdin.isatty()):
        if options.stdin and not options.quiet:
            print("Unable to use a TTY - input is not a terminal or the right kind of file", file=sys.stderr)
        options.tty = options.tty and not options.stdin
    can_detach = command is None and options.stdin and options.tty
    detach_keys = DetachKeys(DetachFlags.of(options).detach_keys) if can_detach else None

    params: list[tuple[str, Any]] = [("command", word) for word in command or []]
    params += [("container", container), ("stdout", "true")]
    if options.stdin:
        params.append(("stdin", "true"))
    params.append(("tty" if options.tty else "stderr", "true"))
    meta = pod["metadata"]
    subresource = "attach" if command is None else "exec"
    path = session.client.resource("v1", "pods").path(meta["namespace"], meta["name"], subresource)
    async with streams.connect(session.client, path, params, PROTOCOLS) as channels:
        with _raw_terminal(channels) if options.tty else contextlib.nullcontext():
            if options.stdin:
                _send_stdin(channels, detach_keys)
            return await _receive(channels)


async def _receive(channels: streams.Channels) -> int:
    """Write the process's output to our own streams until it ends, and return its exit code."""
    outputs = {streams.STDOUT: sys.stdout.buffer, streams.STDERR: sys.stderr.buffer}
    outcome = b""
    has_output = False
    async for channel, data in channels.received():
        if channel in outputs:
            outputs[channel].write(data)
            outputs[channel].flush()
            has_output = has_output or bool(data)
        elif channel == streams.OUTCOME:
            outcome += data
    try:
        return exit_code(parse_outcome(outcome))
    except CliError as error:
        if has_output:
            raise _Interrupted(str(error)) from None
        raise


def parse_outcome(data: bytes) -> Object:
    """Parse the Status that ends a session. Raises CliError if it is missing or incomplete."""
    try:
        outcome: Object = json.loads(data)
    except ValueError:
        raise CliError("the stream ended before the command did, so its output may be incomplete") from None
    return outcome


def exit_code(outcome: Object) -> int:
    """Return the exit code in the Status that ends an exec session. Raises CliError if the command could not be run."""
    if outcome.get("status", "Success") == "Success":
        return 0
    causes = (outcome.get("details") or {}).get("causes") or []
    code = next((int(cause["message"]) for cause in causes if cause.get("reason") == "ExitCode"), 0)
    if outcome.get("reason") != "NonZeroExitCode" or not code:
        raise CliError(outcome.get("message") or "the command failed")
    print(f"command terminated with exit code {code}", file=sys.stderr)
    return code


def _send_stdin(channels: streams.Channels, detach_keys: DetachKeys | None = None) -> None:
    """Copy standard input to the container in a daemon thread.

    Standard input may be a file, a pipe or a terminal, and a blocking read of it cannot be cancelled. The detach keys
    end the input, upon which the container's runtime ends a terminal's session.
    """
    loop = asyncio.get_running_loop()

    def copy() -> None:
        with contextlib.suppress(OSError, RuntimeError):  # the connection or the event loop has closed first
            while data := os.read(0, _CHUNK):
                if data := detach_keys.filter(data) if detach_keys else data:
                    _wait_for(loop, partial(channels.send, streams.STDIN, data))
                if detach_keys and detach_keys.are_typed:
                    break
            _wait_for(loop, partial(channels.finish, streams.STDIN))

    threading.Thread(target=copy, daemon=True).start()


def _wait_for(loop: asyncio.AbstractEventLoop, begin: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """From another thread, run ``begin()`` on the loop and wait for it.

    The coroutine is created inside the loop, so that none is left unawaited, with a warning, if the loop stops
    first.
    """
    future = futures.Future[None]()

    def on_done(task: asyncio.Task[None]) -> None:
        error = ConnectionAbortedError() if task.cancelled() else task.exception()
        if error:
            future.set_exception(error)
        else:
            future.set_result(None)

    loop.call_soon_threadsafe(lambda: loop.create_task(begin()).add_done_callback(on_done))
    future.result()


@contextlib.contextmanager
def _raw_terminal(channels: streams.Channels) -> Iterator[None]:
    """Put the terminal in raw mode and send its size changes to the container, for the duration of the block."""
    loop = asyncio.get_running_loop()
    tasks: set[asyncio.Task[None]] = set()

    def send_size() -> None:
        with contextlib.suppress(OSError):
            size = os.get_terminal_size(0)
            text = json.dumps({"Width": size.columns, "Height": size.lines}).encode()
            task = loop.create_task(channels.send(streams.RESIZE, text))
            tasks.add(task)
            task.add_done_callback(tasks.discard)

    if not os.isatty(0):
        yield
        return
    before = termios.tcgetattr(0)
    loop.add_signal_handler(signal.SIGWINCH, send_size)
    try:
        tty.setraw(0)
        send_size()
        yield
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, before)
        loop.remove_signal_handler(signal.SIGWINCH)
