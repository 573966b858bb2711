"""What the plugin can ask of ``mk8s``. Arguments and results are JSON; ``path`` is always a cluster's folder."""

import asyncio
import contextlib
import sys
import tempfile
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.host import hostchecks
from minik8s.cluster.host.findings import Host
from minik8s.cluster.host.networking import network
from minik8s.cluster.host.sandbox import Sandbox
from minik8s.cluster.operations import faults
from minik8s.cluster.operations.apifaults import FaultClient
from minik8s.cluster.operations.health.status import status_of
from minik8s.cluster.operations.lifecycle import temporary
from minik8s.cluster.operations.lifecycle.up import UpOptions, up
from minik8s.cluster.operations.nodes import membership, shell
from minik8s.cluster.operations.store import snapshots
from minik8s.cluster.planning.parts import Request
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import DOWN
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose, Kubeadm
from minik8s.kubeclient import Config
from minik8s.util.host import system

_NEEDS_LINUX = (
    "containers need Linux, so the default node would only pretend to run pods: for real ones pass "
    '--mk8s-provider=compose (provider="compose"), or ask for @pytest.mark.cluster(hollow_nodes=1) or (nodes=0)'
)
#: It turns any bytes into text and back.
_BYTES = "latin-1"


class Operations:
    """The operations of one session. ``cleanup`` runs at its end, and ``call_back`` runs a function of the test."""

    def __init__(self, cleanup: contextlib.ExitStack, call_back: Callable[[str], Any]) -> None:
        self._cleanup = cleanup
        self._call_back = call_back

    def start(self, parent: str, config: str, with_faults: bool, flags: dict[str, Any]) -> dict[str, Any]:
        """Start the cluster of a temporary home, from the cluster file ``config`` if there is one, and describe it."""
        settings = ClusterConfig.load(flags.pop("settings", {}))
        if with_faults:
            settings.fault_injection = True
        options = UpOptions(name=temporary.NAME, parent=Path(parent), config=settings, **flags)
        # Another version may need a download, and the nodes will not have it.
        progress = Progress(sys.stderr, quiet=options.kubernetes_version is None)
        file = None
        names_no_nodes = options.nodes is None and options.hollow_nodes is None and not settings.uses_hollow_nodes
        if config:
            from minik8s.cluster.operations.lifecycle.up.configfile import ClusterConfigFile  # noqa: PLC0415

            file = ClusterConfigFile(config, options.upstream, options.kubernetes_version)
            for note in file.notes:
                print(f"Warning: {config}: {note}", file=sys.stderr)
        elif names_no_nodes and not system.LINUX and options.provider != "compose":
            unsupported.refuse([unsupported.Unapplied(_NEEDS_LINUX)])
            options = replace(options, hollow_nodes=1)
        started = up(options, progress, file)
        return {
            "folder": started.home.path,
            "kubeconfig": started.home.kubeconfig,
            "has_faults": bool(started.spec.config.fault_injection),
            "hollow_nodes": started.spec.hollow_nodes,
            "manifests": file.manifests if file else [],
        }

    def certificate(self, folder: str, names: list[str]) -> list[Path]:
        """Issue a serving certificate. Return its file, its key's and its authority's."""
        pki = Pki(Path(folder))
        pki.authority("ca", "mk8s-testing")
        pki.ensure(Request(names[0], names[0], sans=tuple(names), server=True))
        return [pki.certificate(names[0]), pki.key(names[0]), pki.certificate("ca")]

    # -- processes --

    def components(self, path: str) -> list[str]:
        home = Home.at(path)
        return sorted(provider_of(home).components.states()) if home.exists() else []

    def kill(self, path: str, component: str, number: int) -> int:
        provider = provider_of(Home.at(path))
        if provider.components.states().get(component, DOWN) == DOWN:
            raise ClusterError(f"{component} is not running; the components are {', '.join(self.components(path))}")
        return provider.faults.signal(component, number)

    def pausable(self, path: str) -> list[str]:
        return sorted(faults.components(Home.at(path)))

    def pause(self, path: str, component: str) -> bool:
        return faults.pause(Home.at(path), component)

    def resume(self, path: str, component: str) -> bool:
        return faults.resume(Home.at(path), component)

    def reboot(self, path: str, node: str) -> None:
        membership.reboot(Home.at(path), node)

    def status(self, path: str) -> dict[str, Any]:
        return status_of(Home.at(path)).as_dict()

    def log_file(self, path: str, component: str) -> Path:
        if component not in (components := self.components(path)):
            raise ClusterError(f"there is no {component}; the components are {', '.join(components)}")
        home = Home.at(path)
        log = home.log(component)
        if not log.exists():  # the component runs in a container, so this is a copy of its log so far
            log = log.with_suffix(".copy")
            log.write_bytes(b"".join(provider_of(home).logs.log(component)))
        return log

    def limitations(self, path: str) -> list[str]:
        """Return the warnings about this machine that ``mk8s up`` would print."""
        spec = Spec.load(Home.at(path))
        if isinstance(spec.layout, Compose):
            return []
        netns_error = "" if spec.network.has_pod_network else network.netns_error()
        host = Host(spec, netns_error, accept_less=True)
        return [line for finding in hostchecks.findings(host) for line in finding.lines()]

    def clock_file(self, path: str) -> Path:
        """Return the file with the offset of the cluster's clock. Raises ClusterError if no component follows it."""
        home = Home.at(path)
        match Spec.load(home).layout:
            case Kubeadm():
                raise ClusterError("with layout='kubeadm' the components run in pods, which keep the real time")
            case Compose():
                raise ClusterError("with provider='compose' the components run in containers, which keep the real time")
        return home.clock

    # -- snapshots --

    def snapshot(self, path: str) -> dict[str, str]:
        async def take() -> snapshots.Snapshot:
            async with snapshots.store(Home.at(path)) as store:
                return await snapshots.take(store)

        return {key: value.decode(_BYTES) for key, value in asyncio.run(take()).items()}

    def restore(self, path: str, snapshot: dict[str, str]) -> int:
        async def restore() -> int:
            async with snapshots.store(Home.at(path)) as store:
                return await snapshots.restore(store, {key: text.encode(_BYTES) for key, text in snapshot.items()})

        return asyncio.run(restore())

    # -- API faults --

    def api_faults(self, path: str, method: str, paths: str | list[str], body: object) -> list[Any]:
        """Send a request to ``/debug/faults`` of each API server."""
        return asyncio.run(FaultClient(Home.at(path)).call(method, paths, body))

    def configure_faults(self, path: str, seed: str | None, spare: list[str], targets: str) -> None:
        asyncio.run(FaultClient(Home.at(path)).configure(seed, spare, targets))

    def fault_log(self, path: str) -> list[Any]:
        return asyncio.run(FaultClient(Home.at(path)).log())

    def explore_crashes(self, path: str, settings: dict[str, Any]) -> list[Any]:
        """Run an exploration, which calls back ``scenario``, ``state`` and ``clear``. Return its crash points."""
        from minik8s.testserver.crashpoints import Exploration, Explorer  # noqa: PLC0415

        with contextlib.closing(Explorer(Home.at(path), Exploration(**settings), self._call_back)) as explorer:
            return explorer.explore()

    # -- the session's program --

    def node_addresses(self, path: str) -> dict[str, str]:
        """Return the address of each node on which a program can run."""
        provider = provider_of(Home.at(path))
        return {node: provider.nodes.network(node).address for node in provider.spec.node_names}

    def open_sandbox(self, environment: dict[str, str], directory: str) -> None:
        """Start the helper process that runs this session's program in ``directory``."""
        self._sandbox = Sandbox(environment, directory=directory)
        self._cleanup.callback(self._sandbox.close)

    def enter(
        self, path: str, node: str, account: str, namespace: str, inherited: dict[str, str]
    ) -> dict[str, str] | None:
        """Move the sandbox onto a node, and return the program's environment; None if the node is a container."""
        home = Home.at(path)
        provider = provider_of(home)
        if node:
            shell.require_node(provider, node)
        namespaces = provider.nodes.namespaces(node) if node else {}
        if node and not namespaces:
            return None
        config = asyncio.run(shell.configuration(provider, provider.nodes, node, account, namespace))
        if config.secret:
            admin = Config.from_kubeconfig(str(provider.kubeconfig))
            self._cleanup.callback(lambda: asyncio.run(shell.revoke(admin, config.namespace, config.secret)))
        if not node:
            config = replace(config, spare_home=tempfile.mkdtemp(prefix="home-", dir=home.path.parent))
        return self._sandbox.enter(namespaces, node, config, inherited)

    def start_program(self, command: list[str], environment: dict[str, str], output: str) -> int:
        return self._sandbox.start(command, environment, Path(output))

    def poll_program(self) -> int | None:
        return self._sandbox.poll()

    def kill_program(self, grace_period: float) -> int | None:
        return self._sandbox.kill(grace_period)

    def close_sandbox(self) -> None:
        """Revoke the program's token, and end the helper."""
        self._cleanup.close()
