"""Keeps a pytest run that uses our fixtures away from the developer's own clusters.

From the end of collection, the process's environment names a kubeconfig that refuses every request. While a fixture
provides a cluster, the environment names that cluster instead, for the tests that take it. Each fixture is torn down
in the environment in which it was set up.
"""

import atexit
import contextlib
import gc
import os
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.kubeclient.config import environment
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.testing import clients, external
from minik8s.testing.backend import Backend
from minik8s.util.errors import ClusterError

if TYPE_CHECKING:
    from minik8s.testing.cluster import Cluster

_NAMING = ("KUBECONFIG", "MK8S_HOME", "KUBECACHEDIR")
_MANAGED = (*_NAMING, *environment.OTHER_CLUSTER_VARIABLES)
_REFUSAL = (
    "minik8s: no test cluster is active here, and this pytest run does not use your own kubeconfig. "
    "Make this test or fixture take the `cluster` fixture. If you mean another cluster, name its kubeconfig."
)
#: The module and class in which a client library keeps its configuration, and the attributes that lead to its server.
_CLIENT_CONFIGURATIONS = (
    ("kubernetes.client.configuration", "Configuration", ("host",)),
    ("kubernetes_asyncio.client.configuration", "Configuration", ("host",)),
    ("lightkube.config.kubeconfig", "SingleConfig", ("cluster", "server")),
    ("kr8s._auth", "KubeAuth", ("server",)),
    ("minik8s.kubeclient.config.kubeconfig", "Config", ("server",)),
)


class RunEnvironment:
    """The cluster variables of this process, until ``close``.

    ``inherited`` is the environment with which pytest started. A variable that the suite has set since is its own
    choice, and stays for the tests that take no cluster.
    """

    def __init__(self, inherited: Mapping[str, str]) -> None:
        self._inherited = inherited
        self._cleanup = contextlib.ExitStack()
        self._cleanup.callback(_apply, _current())
        self._cleanup.callback(_set, environment.ORIGINAL_KUBECONFIG, os.environ.get(environment.ORIGINAL_KUBECONFIG))
        os.environ.setdefault(environment.ORIGINAL_KUBECONFIG, os.pathsep.join(external.files()))

        folder = self._create_home()
        (folder / "kubeconfig").write_bytes(environment.refusing_kubeconfig(_REFUSAL))
        self._refusing = environment.naming(folder / "kubeconfig", folder)
        #: The variables of the clusters that fixtures provide now, the newest last.
        self._provided: list[dict[str, str]] = []
        #: The variables that replace those of the tests without a cluster, and the replaced ones.
        self._active: dict[str, str] | None = None
        self._suspended: dict[str, str] = {}
        #: Whether every test gets the cluster, because we cannot tell which of them use it.
        self.is_for_all_tests = False
        chosen = {name: value for name, value in _current().items() if value != inherited.get(name)}
        _apply(self._refusing | chosen)

    def _create_home(self) -> Path:
        """Create an empty MK8S_HOME beside those of the temporary clusters, which are created through it."""
        try:
            backend = Backend()
            self._cleanup.callback(backend.close)
            return backend.create_home()
        except OSError, ClusterError:  # a simulated cluster needs no such home, and a real one reports the cause
            return Path(self._cleanup.enter_context(tempfile.TemporaryDirectory(prefix="mk8s-")))

    def close(self) -> None:
        """Restore the environment for the caller of ``pytest.main``, but not for the suite's exit handlers."""
        self._cleanup.close()
        atexit.register(_apply, self._refusing)

    def activate(self) -> None:
        """Name the provided cluster, or none if there is none yet."""
        self._switch(self._provided[-1] if self._provided else self._refusing)

    def deactivate(self) -> None:
        """Return to what the tests without a cluster see."""
        self._switch(None)

    def _switch(self, variables: dict[str, str] | None) -> None:
        is_gone = variables is not None and variables not in self._provided
        variables = self._refusing if is_gone else variables
        if self._active is None and variables is None:
            return
        if self._active is None:
            self._suspended = _current()
        self._active = variables
        _apply(self._suspended if variables is None else variables)

    @contextlib.contextmanager
    def setting_up(self, add_finalizer: Callable[[Callable[[], object]], None]) -> Iterator[None]:
        """Make the fixture that is set up in the block get the same variables for its teardown."""
        interrupted: list[dict[str, str] | None] = []

        def enter(variables: dict[str, str] | None) -> None:
            if variables is not self._active:
                interrupted.append(self._active)
                self._switch(variables)

        def leave() -> None:
            if interrupted:
                self._switch(interrupted.pop())

        add_finalizer(leave)  # finalizers run in reverse order
        try:
            yield
        finally:
            add_finalizer(partial(enter, self._active))

    @contextlib.contextmanager
    def providing(self, cluster: Cluster) -> Iterator[None]:
        """Name the cluster for as long as its fixture lasts."""
        variables = {name: cluster.environment[name] for name in _NAMING}
        if cluster.own is None:  # a cluster that starts later must not be created in a simulation's directory
            variables["MK8S_HOME"] = self._refusing["MK8S_HOME"]
        self._provided.append(variables)
        self.activate()
        try:
            yield
        finally:
            self._provided.remove(variables)
            self.activate()


def loaded_server(inherited: Mapping[str, str]) -> str:
    """Return the server of the developer's current context if a client library has loaded it, else an empty string."""
    attributes = {
        id(getattr(sys.modules[module], name, None)): path
        for module, name, path in _CLIENT_CONFIGURATIONS
        if module in sys.modules
    }
    server = _current_server(inherited) if attributes else ""
    if not server:
        return ""
    for instance in gc.get_objects():
        if path := attributes.get(id(type(instance))):
            value = instance
            for attribute in path:
                value = getattr(value, attribute, None)
            if isinstance(value, str) and value.rstrip("/") == server:
                return server
    return ""


def _current_server(inherited: Mapping[str, str]) -> str:
    try:
        config = external.load(external.files(inherited))
    except ConfigError:  # then no client has loaded it either
        return ""
    contexts = {entry["name"]: entry["context"] for entry in config["contexts"]}
    clusters = {entry["name"]: entry["cluster"] for entry in config["clusters"]}
    context = contexts.get(config.get("current-context"), {})
    return str(clusters.get(context.get("cluster"), {}).get("server", "")).rstrip("/")


def _current() -> dict[str, str]:
    return {name: os.environ[name] for name in _MANAGED if name in os.environ}


def _apply(variables: Mapping[str, str]) -> None:
    """Set these variables, and unset the other managed ones."""
    clients.point_at(variables.get("KUBECONFIG"))
    for name in _MANAGED:
        _set(name, variables.get(name))


def _set(name: str, value: str | None) -> None:
    if value is None:
        os.environ.pop(name, None)
    else:
        os.environ[name] = value
