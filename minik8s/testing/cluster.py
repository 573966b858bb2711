"""The :class:`Cluster` that tests use: a temporary cluster, or an existing one named by a kubeconfig context."""

import contextlib
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.warnings import print_warnings
from minik8s.diagnosis import Diagnosis
from minik8s.kubeclient import ApiError, Client, Config
from minik8s.kubeclient.config.environment import isolated, naming
from minik8s.kubeclient.rest import JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH
from minik8s.testing import external
from minik8s.testing.backend import Backend, Session, mk8s
from minik8s.testing.background import BackgroundLoop
from minik8s.testing.clock import Clock
from minik8s.testing.faults import Faults
from minik8s.testing.objects import Condition, Manifest, NotInTime, Objects, read
from minik8s.testing.program import Program, Ready
from minik8s.testing.report import FailureReporter
from minik8s.testing.timeouts import REQUEST, scaled
from minik8s.util import wait
from minik8s.util.errors import ClusterError
from minik8s.util.host import programs

if TYPE_CHECKING:
    from minik8s.cluster.state.home import Home

#: Aliases, because the method ``Cluster.list`` shadows the builtin.
type Names = list[str]
type Found = list[Object]
type Programs = list[Program]
#: What ``Cluster.snapshot`` returns: each object by its key in the store.
type Snapshot = dict[str, Any]


class ExternalClusterError(ClusterError):
    """The operation needs the cluster's processes or store, but the cluster was not started by the tests."""


class KubectlError(AssertionError):
    """kubectl exited with a non-zero code. The message includes its output."""

    def __init__(self, arguments: tuple[str, ...], done: subprocess.CompletedProcess[str]) -> None:
        output = (done.stderr.strip() or done.stdout.strip())[-4000:]
        super().__init__(f"kubectl {' '.join(arguments)} ended with exit code {done.returncode}:\n{output}")
        self.returncode = done.returncode
        self.stdout = done.stdout
        self.stderr = done.stderr


class Certificate(NamedTuple):
    """The PEM files of a server certificate, its key, and the signing CA, which goes in a webhook's ``caBundle``."""

    certificate: Path
    key: Path
    authority: Path


class OwnCluster(NamedTuple):
    """A cluster that the tests have started."""

    folder: Path
    has_faults: bool
    hollow_nodes: int


class Status(SimpleNamespace):
    """The fields of ``mk8s status -o json``, as attributes."""

    healthy: bool
    problems: Names
    processes: Sequence[SimpleNamespace]
    nodes: Sequence[SimpleNamespace]


class Cluster:
    """A temporary cluster that starts on construction and is removed by ``close``.

    The keywords from ``nodes`` to ``config`` are the flags of ``mk8s up``, and None takes a flag's default. ``faults``
    starts it for fault injection. With ``context``, it instead connects to that context of your kubeconfig and starts
    or removes nothing. Further ``options`` are internal, and can change in any release.

    The ``namespace`` attribute is the default namespace. All methods block, and any thread may call them.

    On macOS, choose ``provider="compose"`` for real pods, ``hollow_nodes=1`` for pods that run no program, or
    ``nodes=0``.
    """

    def __init__(
        self,
        *,
        nodes: int | None = None,
        hollow_nodes: int | None = None,
        runtime: str | None = None,
        etcd: int | None = None,
        apiservers: int | None = None,
        layout: str | None = None,
        provider: str | None = None,
        kubernetes_version: str | None = None,
        config: str | os.PathLike[str] = "",
        faults: bool = False,
        context: str = "",
        **options: Any,
    ) -> None:
        request_timeout = scaled(REQUEST)
        self._background = BackgroundLoop()
        self.namespace = "default"
        self.own: OwnCluster | None = None
        manifests: Names = []
        try:
            #: A temporary ``MK8S_HOME``, for all files of ours. It is removed when this process ends.
            self._folder = self._backend.create_home()
            if context:
                self.kubeconfig = external.kubeconfig(context, self._folder)
            else:
                flags = dict(
                    nodes=nodes, hollow_nodes=hollow_nodes, runtime=runtime, etcd=etcd, apiservers=apiservers,
                    layout=layout, provider=provider, kubernetes_version=kubernetes_version, **options,
                )  # fmt: skip
                started = self._backend.call("start", self._folder, config, faults, flags)
                self.own = OwnCluster(Path(started["folder"]), started["has_faults"], started["hollow_nodes"])
                self.kubeconfig = Path(started["kubeconfig"])
                manifests = started["manifests"]
            connection = Config.from_kubeconfig(str(self.kubeconfig))
            self.client = Client(connection, user_agent="mk8s-testing", timeout=request_timeout)
            self.client.on_warning = partial(print_warnings, set())
            self.url = self.client.config.server
            self.objects = Objects(self.client, str(self._folder / "kubectl"))
            self.apply(*manifests)
            self.since = FailureReporter(self)
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Stop and remove the cluster. One that was named by ``context`` is only disconnected."""
        try:
            if "client" in vars(self):
                self._background.run(self.client.close())
            self._background.close()
        finally:
            if "_backend" in vars(self):
                self._backend.close()

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # -- objects ------------------------------------------------------------------------------------------------------

    def apply(self, *manifests: Manifest, namespace: str = "") -> Found:
        """Apply manifests given as paths (files, directories, URLs), YAML text or dicts. Return the stored objects.

        On return, the kinds of any applied CustomResourceDefinition are served.
        """
        __tracebackhide__ = True
        return self._background.run(self.objects.apply(read(manifests), namespace or self.namespace))

    def get(self, reference: str, namespace: str = "") -> Object:
        """Return the object named by a reference such as ``deployment/web``. Raises ApiError (``not_found``) if it is
        missing.
        """
        __tracebackhide__ = True
        return self._background.run(self.objects.get(reference, namespace or self.namespace))

    def list(self, kind: str, selector: str = "", namespace: str = "") -> Found:
        """Return the objects of a kind, such as ``"pods"``, that match a label selector."""
        return self._background.run(self.objects.list(kind, namespace or self.namespace, selector))

    def patch(
        self,
        reference: str,
        patch: Object | Sequence[Object],
        namespace: str = "",
        *,
        strategic: bool = False,
        subresource: str = "",
    ) -> Object:
        """Change some fields of an object such as ``deployment/web``, and return the stored object.

        A dict is a JSON merge patch: None removes a field, and a list replaces the whole list. With ``strategic``, the
        lists of built-in kinds are merged by their keys, as ``kubectl patch`` does. A list of operations is a JSON
        patch. ``subresource`` is ``"status"``, for example.
        """
        __tracebackhide__ = True
        merge = STRATEGIC_MERGE_PATCH if strategic else MERGE_PATCH
        kind = merge if isinstance(patch, dict) else JSON_PATCH
        if isinstance(patch, str) or (strategic and kind == JSON_PATCH):
            raise TypeError("a patch is a dict of fields, or, without strategic, a list of JSON patch operations")
        return self._background.run(
            self.objects.patch(reference, patch, namespace or self.namespace, kind, subresource)
        )

    def delete(self, reference: str, namespace: str = "") -> None:
        """Delete an object without waiting for its removal. Use ``wait_for(reference, "delete")`` to wait."""
        self._background.run(self.objects.delete(reference, namespace or self.namespace))

    def wait_for(
        self, reference: str, condition: Condition = None, timeout: float = 30.0, namespace: str = ""
    ) -> Object:
        """Wait until an object such as ``deployment/web`` exists or meets a condition, and return it.

        ``condition`` is a condition type (``"Available"``), a ``kubectl wait --for`` value (``"delete"``,
        ``"jsonpath={.status.phase}=Running"``), or a function of the object, in which a missing field counts as
        false. The object is checked at least once, however short ``timeout`` is. Raises NotInTime, which shows the
        object's last state.
        """
        __tracebackhide__ = True
        return self._background.run(self.objects.wait_for(reference, condition, namespace or self.namespace, timeout))

    def why(self, reference: str, namespace: str = "") -> Diagnosis:
        """Diagnose an object such as ``deployment/web``, as ``mk8s why`` does. See ``healthy`` and ``text()``."""
        __tracebackhide__ = True
        return self._background.run(self.objects.why(reference, namespace or self.namespace))

    def wait_until(self, holds: Callable[[], Any], timeout: float = 30.0, what: str = "") -> Any:
        """Poll ``holds`` and return its first true result. Exceptions count as false. Raises NotInTime after
        ``timeout``.

        ``what`` describes the condition in the failure message, such as "the shop answers".
        """
        __tracebackhide__ = True
        timeout = scaled(timeout)
        for _ in wait.attempts(timeout, 0.02):
            try:
                last = holds()
                if last:
                    return last
            except Exception as error:
                last = error
        raise NotInTime(f"not within {timeout:g} s{what and f': {what}'}; the last result was {last!r}")

    @property
    def nodes(self) -> Names:
        """The names of the nodes."""
        return [node["metadata"]["name"] for node in self.list("nodes")]

    # -- namespaces ---------------------------------------------------------------------------------------------------

    @contextlib.contextmanager
    def fresh_namespace(self, name: str = "test") -> Iterator[str]:
        """Create a unique namespace named after ``name`` and make it the default in the block. It is deleted in the
        background.
        """
        readable = re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-")[:40].strip("-") or "test"
        unique_name = f"{readable}-{secrets.token_hex(3)}"
        previous = self.namespace
        self._background.run(self._make_namespace(unique_name))
        self.namespace = unique_name
        try:
            yield unique_name
        finally:
            self.namespace = previous
            self._background.spawn(self.client.resource("v1", "namespaces").delete(unique_name))

    async def _make_namespace(self, name: str) -> None:
        """Create a namespace and its default ServiceAccount, so that pods need not wait for the controller to create
        it.
        """
        await self.client.resource("v1", "namespaces").create({"metadata": {"name": name}})
        try:
            await self.client.resource("v1", "serviceaccounts").create({"metadata": {"name": "default"}}, name)
        except ApiError as error:
            if not error.already_exists:
                raise

    # -- other programs -----------------------------------------------------------------------------------------------

    @property
    def environment(self) -> dict[str, str]:
        """The current environment, with the variables that name this cluster, and without those that name another."""
        return isolated(self._cluster_variables)

    @property
    def _cluster_variables(self) -> dict[str, str]:
        return naming(self.kubeconfig, self._folder)

    def kubectl(self, *arguments: str, input: str = "", timeout: float = 120.0) -> str:
        """Run kubectl, or ``mk8s`` if it is not installed, and return its output. Raises KubectlError on failure."""
        __tracebackhide__ = True
        program = shutil.which("kubectl")
        command, variables = ([program], self.environment) if program else self._mk8s()
        process = subprocess.run(
            [*command, f"--namespace={self.namespace}", *arguments],
            input=input, capture_output=True, text=True, timeout=scaled(timeout), env=variables, check=False,
        )  # fmt: skip
        if process.returncode:
            raise KubectlError(arguments, process)
        return process.stdout

    def _mk8s(self) -> tuple[Names, dict[str, str]]:
        """Return the command prefix and the environment that run ``mk8s`` against this cluster."""
        command, variables = mk8s()
        return command, isolated(self._cluster_variables, variables)

    @contextlib.contextmanager
    def run_program(
        self,
        command: Sequence[str | os.PathLike[str]],
        *,
        ready: Ready = None,
        service_account: str = "",
        env: Mapping[str, str] | None = None,
        node: str = "",
        on_machine: bool = False,
        timeout: float = 60.0,
    ) -> Iterator[Program]:
        """Run a local program during the block, as ``mk8s node shell`` does. A failed test's report shows its output.

        The block begins once the program has printed the text ``ready``, or the function ``ready`` returns something
        true. Raises AssertionError if the program ends before, and NotInTime after ``timeout`` seconds.

        ``service_account`` is ``NAMESPACE/NAME``, or a name in the default namespace. Without one, the program is the
        administrator. ``env`` is added to its environment. ``node`` defaults to the first. Under Compose, the
        program has the files of that container. With ``on_machine``, or in a cluster without such a node, it runs in
        this machine's network, from which it reaches only the API.
        """
        __tracebackhide__ = True
        if isinstance(command, str) or not command:
            raise TypeError('a command is a list of words, such as ["python", "operator.py"]')
        words = [os.fspath(word) for word in command]
        account = service_account
        if account and "/" not in account:
            account = f"{self.namespace}/{account}"
        if node and on_machine:
            raise TypeError("a program runs either on a node or on_machine")
        node = "" if on_machine else node or next(iter(self._local_nodes), "")
        with self._backend.session() as session, contextlib.ExitStack() as cleanup:
            session.call("open_sandbox", mk8s()[1], os.getcwd())
            cleanup.callback(session.call, "close_sandbox")
            prefix, variables = self._place(session, node, account)
            program = Program(words, session, self._folder)
            self.programs.append(program)
            cleanup.callback(program.stop)
            try:
                variables |= {"PYTHONUNBUFFERED": "1", **(env or {})}
                program.start([*prefix, *words], variables, ready, scaled(timeout))
            except AssertionError as error:
                if prefix:
                    error.add_note(f"It has the files of the container {node}. To use yours, pass on_machine=True.")
                raise
            yield program

    @cached_property
    def programs(self) -> Programs:
        """The programs whose output belongs in the report of the present test."""
        return []

    @property
    def _local_nodes(self) -> dict[str, str]:
        """The address of each node on which a program can run."""
        return self.operate("node_addresses") if self.own else {}

    def _place(self, session: Session, node: str, account: str) -> tuple[Names, dict[str, str]]:
        """Move a session's sandbox onto a node. Return what goes before the program's command, and its environment."""
        if not (self.own or node or account):
            return [], self.environment
        if variables := session.call("enter", self._path, node, account, self.namespace, self.environment):
            return [], variables
        command, variables = self._mk8s()  # the node is a container
        flags = [f"--name={self._path.name}", *([f"--service-account={account}"] if account else [])]
        return [*command, "node", "shell", node, *flags, "--"], variables

    @contextlib.contextmanager
    def port_forward(self, target: str, port: int | str) -> Iterator[int]:
        """Forward a local port to ``service/web`` or ``pod/web-0`` during the block, and yield its number."""
        command, variables = self._mk8s()
        command += ["port-forward", f"--namespace={self.namespace}", target, f":{port}"]
        output: Any = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        with subprocess.Popen(command, env=variables, **output) as process:
            try:
                assert process.stdout
                first_line = process.stdout.readline()
                match = re.match(r"Forwarding from 127\.0\.0\.1:(\d+)", first_line)
                if not match:
                    raise ClusterError(f"cannot forward to {target}: {first_line}{process.stdout.read()}")
                yield int(match[1])
            finally:
                process.terminate()

    def certificate(self, *names: str) -> Certificate:
        """Issue a serving certificate for a test server, such as a webhook. ``names`` are its DNS names and IPs
        (default: localhost, and the nodes on which ``run_program`` can run it).
        """
        names = names or tuple(dict.fromkeys(("localhost", "127.0.0.1", *self._local_nodes.values())))
        return Certificate(*map(Path, self._backend.call("certificate", self._folder / "certificates", names)))

    def load_image(self, *images: str) -> None:
        """Load images onto every node from archives, OCI layout directories, or the local docker or podman."""
        self._image("load", *images)

    def build_image(
        self,
        folder: str | Path,
        tag: str,
        *,
        base: str = "",
        to: str = "/",
        cmd: str = "",
        dockerfile: str | Path = "",
        build_args: Mapping[str, str] | None = None,
        target: str = "",
        flags: Sequence[str] = (),
    ) -> None:
        """Build an image into every node, like ``mk8s image build``.

        The folder's Dockerfile, or ``dockerfile``, a path relative to ``folder``, is built by Docker, Podman or
        Buildah, with ``build_args`` and up to the stage ``target``. With ``base``, or if there is no Dockerfile, the
        directory is instead copied to the path ``to`` in the image ``base``, and ``cmd`` is the command. ``flags`` are
        further arguments, such as ``["--restart", "--", "--no-cache"]``.
        """
        values = {"from": base, "to": "" if to == "/" else to, "cmd": cmd, "target": target}
        values["file"] = str(Path(folder, dockerfile)) if dockerfile else ""
        arguments = [f"--{flag}={value}" for flag, value in values.items() if value]
        arguments += [f"--build-arg={name}={value}" for name, value in (build_args or {}).items()]
        self._image("build", str(folder), f"--tag={tag}", *arguments, *flags)

    def _image(self, subcommand: str, *arguments: str) -> None:
        command, variables = self._mk8s()
        command += ["image", subcommand, f"--name={self._path.name}", *arguments]
        result = programs.run(command, env=variables, timeout=None)
        if subcommand == "build":  # the builder's output, and warnings
            print(result.output, end="")
            print("" if result.code else result.stderr.decode(errors="replace"), end="", file=sys.stderr)
        if result.code:
            raise ClusterError(f"image {subcommand} {arguments[0]}: {result.errors}")

    # -- processes --

    @property
    def components(self) -> Names:
        """The names of the cluster's processes, such as ``apiserver-0``, ``scheduler`` and ``kubelet-node-1``."""
        return self.operate("components") if self._path.exists() else []

    def kill(self, component: str, number: int = signal.SIGKILL) -> int:
        """Send a signal to a cluster component and return its pid. A killed one is soon restarted."""
        return self.operate("kill", component, number)

    def status(self) -> Status:
        """Return what ``mk8s status`` shows: the ``processes``, the ``nodes``, and whether all are ``healthy``."""
        fields = self.operate("status")
        rows = {name: [SimpleNamespace(row) for row in fields[name]] for name in ("processes", "nodes", "machines")}
        return Status(fields | rows)

    def reboot(self, node: str) -> None:
        """Simulate a power cut on a node: kill everything on it, then start it and its pods again."""
        if node not in self.nodes:
            raise ClusterError(f"there is no node {node}; the nodes are {', '.join(self.nodes)}")
        self.operate("reboot", node)

    def logs(self, name: str) -> str:
        """Return the log of a cluster component (``kubelet-node-1``) or of a pod (``pod/web-0``)."""
        if "/" in name:
            return self.kubectl("logs", name, "--all-containers")
        return self.log_file(name).read_text(errors="replace")

    def log_file(self, component: str) -> Path:
        return Path(self.operate("log_file", component))

    @cached_property
    def clock(self) -> Clock:
        """The cluster's wall clock, which can be advanced."""
        return Clock(self, Path(self.operate("clock_file")))

    @cached_property
    def faults(self) -> Faults:
        """Scripted and random faults for the program under test. Raises ClusterError unless it was started for them."""
        return Faults(self, self._path, self._backend)

    # -- snapshots --

    def snapshot(self) -> Snapshot:
        """Take a snapshot of all API objects, for ``restore``."""
        return self.operate("snapshot")

    def restore(self, snapshot: Snapshot) -> int:
        """Restore all API objects to a snapshot and return how many changed. Components catch up shortly afterwards.

        See :mod:`minik8s.cluster.operations.store.snapshots` for what is not restored.
        """
        return self.operate("restore", snapshot)

    # -- the mk8s process --

    @cached_property
    def _backend(self) -> Backend:
        return Backend()

    def operate(self, operation: str, *arguments: object) -> Any:
        """Run one of :class:`testserver.operations.Operations` on this cluster. This is not for users' tests."""
        __tracebackhide__ = True
        path = self._path  # first, because it raises for a cluster that needs no server
        return self._backend.call(operation, path, *arguments)

    @property
    def _path(self) -> Path:
        if self.own is None:
            raise ExternalClusterError(
                "this operation needs a cluster that the tests started, not one from a kubeconfig context"
            )
        return self.own.folder

    @cached_property
    def home(self) -> Home:
        """The cluster's folder, which the functions that disrupt a cluster take."""
        from minik8s.cluster.state.home import Home  # noqa: PLC0415 - only for callers of minik8s.cluster

        return Home.at(self._path)
