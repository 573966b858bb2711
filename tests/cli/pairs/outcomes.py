"""Runs a line through ``mk8s`` in this process, stores kubectl's outcomes, and compares the two."""

import asyncio
import contextlib
import io
import json
import lzma
import os
import re
import tempfile
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple
from unittest import mock

import yaml

from minik8s.cli import registry, root
from minik8s.kubeclient import rest, streams
from minik8s.kubeclient.transport.wire import Response
from tests.cli.pairs import callers, home, project, sockets
from tests.cli.pairs.lines import INSPECTING, OVER_TLS, WITH_HOME, Line
from tests.cli.pairs.running import RunningServer
from tests.cli.pairs.server import Server, without_empty

_RECORDING = Path(__file__).with_name("kubectl-1.36.jsonl.xz")
STDIN = b"y\n"
#: What differs between two runs, or only by the program's name.
_VOLATILE = [
    (r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z| ?[-+][\d:]+)", "TIME"),
    (r"/\S*/(LIVE|MERGED)-\w+", r"\1"),
    (r"/[^\s\"]*-edit-\w+\.\w+", "FILE"),
    (r"(?m:^).*very short watch.*\n|(?s:(?<=^panic).*)", ""),
    (r"(debugger(-web)?)-\w{5}\b", r"\1"),
    (r"(?m)^[IWE]\d{4} [\d:.]+ +\d+ \S+\] ", ""),
    (r"https?://((127\.0\.0\.1|localhost):\d+|api\.invalid)", "URL"),
    (r"(127\.0\.0\.\d):\d+", r"\1:PORT"),
    (r"\b\w{3}, \d\d \w{3} 200\d [\d:]+ [-+]\d{4}", "TIME"),
    (r"\b\d\dy\b", "AGE"),
    (r"(?s)\A.*\nUsage:\n  kubectl config .*", "HELP"),
    (r"replicationcontrollers\.json", "replication-controllers.json"),  # `cluster-info dump` keeps its released name
    (r"\bmk8s\b", "kubectl"),
]


class Outcome(NamedTuple):
    code: int
    writes: list
    stdout: str
    stderr: str
    server_refused: bool

    @classmethod
    def of(cls, code, server, stdout, stderr):
        writes = json.loads(_stable(json.dumps(server.writes, sort_keys=True)))
        return cls(code, writes, _stable(stdout), _stable(stderr), server.has_refused)

    @property
    def result(self) -> tuple[bool, bool]:
        """Whether the program refused its arguments, and whether it failed at all. A diff is no failure."""
        failed = bool(self.code) and not (self.code == 1 and self.stdout.startswith("diff "))
        return failed and not (self.writes or self.stdout or self.server_refused), failed


def _stable(text):
    for pattern, replacement in _VOLATILE:
        text = re.sub(pattern, replacement, text)
    return text.replace(os.getcwd(), "DIRECTORY")


def load() -> dict[Line, Outcome]:
    rows = map(json.loads, lzma.decompress(_RECORDING.read_bytes()).splitlines())
    return {Line(command, target, tuple(flags)): Outcome(*outcome) for (command, target, flags), outcome in rows}


def save(recording: dict[Line, Outcome]):
    _RECORDING.write_bytes(lzma.compress("\n".join(map(json.dumps, sorted(recording.items()))).encode()))


@contextlib.contextmanager
def in_project(url="http://api.invalid"):
    """Enter a directory with the project's files, and the environment of both programs."""
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        project.write_files(Path())
        clusters = {name: {"server": url} for name in "ab"}
        callers.write_kubeconfig("kubeconfig", clusters, {"a": {}})
        callers.write_kubeconfig("kubeconfig-2", clusters, {"a": {}, "b": {"as": "joe", "as-uid": "2"}})
        variables = dict.fromkeys(("HOME", "KUBECACHEDIR", "TMPDIR"), directory)
        variables |= {"KUBECONFIG": f"{directory}/kubeconfig"}
        variables |= {"KUBE_EDITOR": "sed -i s/80/90/", "KUBECTL_EXTERNAL_DIFF": "", "MK8S_KUSTOMIZE": "builtin"}
        with mock.patch.dict(os.environ, variables), mock.patch.object(tempfile, "tempdir", directory):
            yield


class _Transport:
    """Takes the place of the client's connections."""

    def __init__(self, server):
        self._server = server

    async def request(self, method, path, *, params, headers, content=None, **_):
        callers.note(self._server, headers.items())
        code, body = self._server.handle(method, path, params or {}, headers.get("content-type", ""), content)
        return Response(code, {}, body)

    async def stream(self, path, **options):
        response = await self.request("GET", path, **options)
        yield response
        yield response.content
        if (
            (options["params"] or {}).get("watch")
            and path.endswith("/pods")
            and isinstance(self._server, RunningServer)
        ):
            await asyncio.Future()  # `port-forward` would watch again at once

    async def sleep(self, seconds):
        raise AssertionError("nothing changes on this server while a command waits")

    async def close(self):
        pass


@contextlib.contextmanager
def server_for(line: Line):
    """Yield a new server. At the end, its writes include the changes to the user's files."""
    server = RunningServer() if line.command in INSPECTING else Server()
    with contextlib.ExitStack() as stack:
        if line.command in INSPECTING:  # the two servers differ in their discovery
            stack.enter_context(mock.patch.dict(os.environ, KUBECACHEDIR=os.path.abspath("running")))
        if line.command.startswith(WITH_HOME):
            stack.enter_context(home.watched(line.command, server.writes))
        if line.command == OVER_TLS:
            listener = stack.enter_context(sockets.listening(server, callers.server_context()))
            stack.enter_context(callers.with_credentials(listener.server_port))
        yield server


@contextlib.contextmanager
def _with_streams(server):
    """Take the place of WebSockets, and of a client that connects to a forwarded port."""

    @contextlib.asynccontextmanager
    async def connect(client, path, params, protocols):
        callers.note(server, client.config.identity_headers().items())
        if path.endswith("/portforward"):
            raise rest.error_from_response(*server.handle("GET", path, {}, "", b""))

        async def received():
            for message in server.session(path, params):
                yield message

        yield SimpleNamespace(received=received)

    async def start_server(connected, address, port):
        await connected(None, io.BytesIO())
        return SimpleNamespace(sockets=[SimpleNamespace(getsockname=lambda: (address, port))], close=lambda: None)

    with (
        mock.patch.object(streams, "connect", connect),
        mock.patch.object(asyncio, "start_server", start_server),
        mock.patch("minik8s.cli.cmd.exec._send_stdin"),
    ):
        yield


def _run_proxy(words, server):
    async def serve_probes(proxy):
        with contextlib.closing(proxy):
            print(await asyncio.to_thread(sockets.probe, proxy.sockets[0].getsockname()), end="")

    with (
        sockets.listening(server) as listener,
        mock.patch.object(asyncio.Server, "serve_forever", serve_probes),
        mock.patch.object(os, "umask"),
    ):
        return _run([*words, f"--server={listener.url}"], server)


def replay(line: Line) -> Outcome:
    has_streams = line.command in ("attach", "cp", "exec", "port-forward")
    run = _run_proxy if line.command == "proxy" else _run
    with server_for(line) as server, _with_streams(server) if has_streams else contextlib.nullcontext():
        code, stdout, stderr = run(line.words, None if line.command == OVER_TLS else server)
    return Outcome.of(code, server, stdout, stderr)


def mk8s(words, server=None) -> Outcome:
    server = server or Server()
    code, stdout, stderr = _run(words, server)
    return Outcome.of(code, server, stdout, stderr)


def _run(words, server):
    """Run a command against a server in memory, or over sockets if that is None."""

    def transport_type(*_):
        return lambda *_, **__: _Transport(server)

    with (
        # A file, because `diff` hands its standard output to another program.
        tempfile.TemporaryFile("w+") as stdout,
        _as_descriptor_1(stdout),
        contextlib.redirect_stdout(stdout),
        contextlib.redirect_stderr(io.TextIOWrapper(io.BytesIO())) as stderr,
        mock.patch("sys.stdin", io.TextIOWrapper(io.BytesIO(STDIN))),
        mock.patch.object(rest, "_transport", transport_type if server else rest._transport),
    ):
        code = root.run(*registry.find(words))
        stdout.seek(0)
        stderr.seek(0)
        return code, stdout.read(), stderr.read()


@contextlib.contextmanager
def _as_descriptor_1(file):
    saved = os.dup(1)
    os.dup2(file.fileno(), 1)
    try:
        yield
    finally:
        os.dup2(saved, 1)
        os.close(saved)


def _comparable(value, dropped):
    """Parse the last-applied annotation, and leave out the ``dropped`` fields."""
    if isinstance(value, list):
        return [_comparable(item, dropped) for item in value]
    if isinstance(value, dict):
        return {key: _comparable(item, dropped) for key, item in value.items() if key not in dropped}
    if isinstance(value, str) and value.startswith('{"'):
        return _comparable(without_empty(json.loads(value)), dropped)
    return value


def _printed(text, dropped):
    """Return the lines of an output, with each printed object in one form."""

    def one_form(obj):
        return json.dumps(_comparable(without_empty(obj), dropped), indent=1, sort_keys=True)

    if text.startswith("apiVersion:"):
        text = "\n".join(map(one_form, yaml.load_all(text, yaml.CSafeLoader)))
    else:
        text = text.replace("\n}{", "\n}\n{")
        text = re.sub(r"(?ms)^\{\n.*?^\}|(?<=^Patch: )[^\n]*", lambda found: one_form(json.loads(found[0])), text)
    return text.splitlines()


def aspects(line: Line, outcome: Outcome, dropped: set[str]) -> dict[str, list[str]]:
    """Return what is compared, as lines of text and without the ``dropped`` fields."""
    writes = [json.dumps(_comparable(write, dropped), sort_keys=True) for write in outcome.writes]
    stdout = _printed(outcome.stdout, dropped)
    if (
        line.command in ("drain", "logs", "config get-clusters") or "--list=true" in line.flags
    ):  # kubectl's order is random
        writes.sort()
        stdout.sort()
    stderr = sorted(filter(None, outcome.stderr.splitlines()))
    return {"code": [str(outcome.code)], "writes": writes, "stdout": stdout, "stderr": stderr}
