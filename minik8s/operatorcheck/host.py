"""Gives an operator that runs as a process what its Pod would have: credentials, variables, volumes and Services."""

import asyncio
import contextlib
import os
import socket
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import orjson

from minik8s.apimachinery import meta
from minik8s.cluster.certs.kubeconfig import Access, render
from minik8s.cluster.host.incluster import API_NAMES, SERVICE_ACCOUNT, InCluster
from minik8s.cluster.host.sandbox import IsolationUnavailable, Root, Sandbox
from minik8s.cluster.planning.parts import Request
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import write
from minik8s.kubeclient.config import environment
from minik8s.net import relay, socketerror
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.checkpoint import Ref, Version
from minik8s.operatorcheck.process import OperatorProcess
from minik8s.operatorcheck.run import Observer
from minik8s.operatorcheck.setup import Mount, Setup, client_configs, expanded

_TMP = Path("/tmp")
_HOSTS = Path("/etc/hosts")
_CERTIFICATES = _TMP / "k8s-webhook-server/serving-certs"
_LOOPBACK = ("127.0.0.1", "localhost")


class PortTaken(CheckError):
    """A webhook's URL names a port that is free in the operator's network, but not on this machine."""

    def __init__(self, port: int, error: OSError) -> None:
        remedy = "Copies of the operator cannot share it: call the webhook through a Service, or pass --host-network"
        if isinstance(error, PermissionError):
            remedy = "Give the URL a port from 1024 up, or call the webhook through a Service"
        super().__init__(f"a webhook's URL needs port {port} of this machine: {socketerror.reason(error)}. {remedy}")
        self.port = port


class Host:
    """The surroundings of the operator's process on one cluster. The constructor blocks; ``close`` must follow it.

    ``isolation_problem`` says why the operator shares this machine's files and network, if it has to. ``in_cluster``
    gives it a Pod's credentials even without the API server's names. Raises CheckError if that is impossible.
    """

    def __init__(
        self, setup: Setup, command: Sequence[str], folder: Path, *, own_network: bool, in_cluster: bool = False
    ) -> None:
        self._setup = setup
        self._command = command
        self._folder = folder
        self._root: Root | None = Root(folder / "root")
        self.isolation_problem = ""
        try:
            self._sandbox = Sandbox(control.environment(), self._root, own_network=own_network)
        except IsolationUnavailable as error:
            if in_cluster:
                raise CheckError(f"--in-cluster needs a root directory for the operator: {error}") from None
            self.isolation_problem = str(error)
            self._root = None
            self._sandbox = Sandbox(control.environment())
        self.has_own_network = own_network and self._root is not None
        # A client that calls the API server by name needs port 443, which the operator may need for itself.
        ports = [port["targetPort"] for each in setup.webhook_services().values() for port in each["spec"]["ports"]]
        ports += [port.get("containerPort") for port in setup.container.get("ports") or ()]
        self._has_api_names = self.has_own_network and 443 not in ports
        self._in_cluster = in_cluster or self._has_api_names
        self.operator = OperatorProcess(self._sandbox, self._launch, folder, 443 if self._has_api_names else 0)
        self._servers: list[asyncio.Server] = []
        self._mounted: dict[Path, set[Path]] = {}
        self._published: dict[int, asyncio.Task[asyncio.Server]] = {}
        #: Why a webhook of the operator cannot be reached in this run.
        self.port_taken: PortTaken | None = None

    async def prepare(self, observer: Observer, certificate: Mapping[str, bytes]) -> None:
        """Write the operator's files and route its Services. The setup has been applied; ``reset`` must follow."""
        self._observer = observer
        # The service account by name, but allowed everything, so that a missing rule is reported and stops no run.
        account = self._setup.account
        user = account.user[:64] if account else "operator"
        groups = ("system:masters", *(account.groups if account else ()))
        observer.proxy.pki.ensure(Request("operator", user, groups, client=True))
        self._mounts = self._setup.mounts()
        self._account: dict[str, str] = {}
        namespace = {"namespace": self._setup.operator_namespace}
        if self._in_cluster:
            token = observer.proxy.issue_token(user, groups)
            self._account = {"token": token, "ca.crt": observer.proxy.authority.read_text(), **namespace}
        self._write(SERVICE_ACCOUNT / "token", None)  # of the Pod in which a CI job runs
        for name, text in (self._account or namespace).items():
            self._write(SERVICE_ACCOUNT / name, text.encode())
        if self._has_api_names:
            known = _HOSTS.read_bytes() if _HOSTS.exists() else b""
            self._write(_HOSTS, f"127.0.0.1 localhost {' '.join(API_NAMES)}\n".encode() + known)
        if not any(mount.source and mount.path == _CERTIFICATES for mount in self._mounts):
            for name, content in certificate.items():
                self._write(_CERTIFICATES / name, content)
        for ref, service in self._setup.webhook_services().items():
            await self._route(ref, service["spec"]["ports"])
        for mount in self._mounts:
            self._sync(mount)
        observer.recorder.listeners.append(self._on_change)

    async def reset(self) -> None:
        """Give up the ports of the last run's webhooks. The cluster is in the state after the setup again."""
        await self._unpublish()
        self.port_taken = None
        for version in self._observer.recorder.objects.values():
            self._publish_urls(version.obj)

    async def close(self) -> None:
        await self._unpublish()
        for server in self._servers:
            server.close()
        await asyncio.to_thread(self._sandbox.close)

    # -- credentials and variables --

    def _launch(self, url: str) -> tuple[Sequence[str], Mapping[str, str]]:
        """Write a kubeconfig for the proxy at ``url``, and return the operator's command and environment."""
        config = render(Access("check", url, "operator", "operator"), self._observer.proxy.pki)
        config["contexts"][0]["context"]["namespace"] = self._setup.operator_namespace
        kubeconfig = orjson.dumps(config)
        write(self._folder / "operator.kubeconfig", kubeconfig)
        if self._root:  # for a client that ignores $KUBECONFIG
            self._root.write(Path("/", os.path.expanduser("~"), ".kube/config"), kubeconfig)

        stored = {ref: version.obj for ref, version in self._observer.recorder.objects.items()}
        named = environment.naming(self._folder / "operator.kubeconfig", self._observer.home.path.parent)
        inherited = {**self._setup.environment(stored), **os.environ, **named}
        variables = InCluster(url, account=self._account).environment(named["KUBECONFIG"], inherited)
        variables["TMPDIR"] = str(_TMP if self._root else self._folder / "tmp")
        takes_arguments = self._root and self._setup.takes_arguments(self._command)
        arguments = [expanded(word, variables) for word in self._setup.arguments] if takes_arguments else []
        return [*self._command, *arguments], variables

    # -- volumes --

    def _write(self, path: Path, content: bytes | None) -> None:
        """Write or remove a file of the operator. Without a root of its own, it has only those below ``$TMPDIR``."""
        if self._root:
            self._root.write(path, content)
        elif path.is_relative_to(_TMP) and ".." not in path.parts:
            target = self._folder / "tmp" / path.relative_to(_TMP)
            target.parent.mkdir(parents=True, exist_ok=True)
            target.unlink(missing_ok=True) if content is None else write(target, content)

    def _sync(self, mount: Mount) -> None:
        """Bring a volume's files in line with its Secret or ConfigMap."""
        source = self._observer.recorder.objects.get(mount.source) if mount.source else None
        files = mount.files(source.obj if source else None)
        if self._root and not mount.sub_path:
            self._root.directory(mount.path)
        for path in self._mounted.get(mount.path, set()) - files.keys():
            self._write(path, None)
        for path in sorted(files, reverse=True):  # tls.key before tls.crt, for which a certificate rotator waits
            self._write(path, files[path])
        self._mounted[mount.path] = set(files)

    def _on_change(self, ref: Ref, _: Version | None, new: Version | None) -> None:
        for mount in self._mounts:
            if mount.source == ref:
                self._sync(mount)
        if new:
            self._publish_urls(new.obj)

    # -- webhooks --

    async def _route(self, service: Ref, ports: list[meta.Object]) -> None:
        """Give a Service endpoints that relay to the operator. They go straight into the store, because the API forbids
        loopback addresses.
        """
        relays = []
        for port in ports:
            listener = socket.create_server(("127.0.0.1", 0))
            relays.append({"name": port.get("name", ""), "port": listener.getsockname()[1], "protocol": "TCP"})
            self._servers.append(await asyncio.start_server(partial(self._relay, port["targetPort"]), sock=listener))
        labels = {"endpointslice.kubernetes.io/skip-mirror": "true"}
        metadata = {"name": service.name, "namespace": service.namespace, "uid": meta.new_uid(), "labels": labels}
        subsets = [{"addresses": [{"ip": "127.0.0.1"}], "ports": relays}]
        endpoints = {"kind": "Endpoints", "apiVersion": "v1", "metadata": metadata, "subsets": subsets}
        await self._observer.recorder.put(f"services/endpoints/{service.namespace}/{service.name}", endpoints)

    def _publish_urls(self, obj: meta.Object) -> None:
        for config in client_configs(obj) if self.has_own_network else ():
            url = urlsplit(config.get("url") or "")
            if url.hostname in _LOOPBACK:
                self._publish(url.port or 443)

    def _publish(self, port: int) -> None:
        """Relay a port of this machine's loopback to the operator's, for a webhook with a URL."""
        if port in self._published:
            return
        try:
            listener = socket.create_server(("127.0.0.1", port))
        except OSError as error:
            self.port_taken = PortTaken(port, error)
            return
        self._published[port] = asyncio.create_task(asyncio.start_server(partial(self._relay, port), sock=listener))

    async def _unpublish(self) -> None:
        while self._published:
            _, starting = self._published.popitem()
            server = await starting
            server.close()

    async def _relay(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Relay one connection to the operator. It ends with the operator at the latest."""
        with contextlib.closing(writer), contextlib.suppress(OSError), self._sandbox.socket() as inner:
            inner.setblocking(False)
            await asyncio.get_running_loop().sock_connect(inner, ("127.0.0.1", port))
            await relay.join((reader, writer), await asyncio.open_connection(sock=inner.dup()))
