"""Finds a Compose cluster's project, spec, kubeconfig and containers."""

import re
import shlex
from functools import cached_property
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.planning import compose as plan
from minik8s.cluster.providers.compose import kubeconfig, toolbox
from minik8s.cluster.providers.compose.project import Container, Project, environment_of, variables_of
from minik8s.cluster.providers.interface import DOWN, PAUSED, RUNNING, Provider
from minik8s.cluster.state import origin, selection, target
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import ComposeNetwork

KILL_TIMEOUT = 30.0


class ComposeHandle(Provider):
    """The project that ``mk8s up`` writes in the cluster's directory or, without a ``spec``, that of the clone."""

    def __init__(self, home: Home, spec: Spec | None) -> None:
        if original := origin.original(home.path):
            raise ClusterError(
                f"{home.path} is a copy of {original}, whose data is in Docker's volumes: "
                "copy that cluster with mk8s backup save and restore"
            )
        self.home = home
        self._spec = spec
        self.is_clone = spec is None
        if spec is None:
            endpoint, _ = dockerhost.configured()
            self.project = Project(endpoint, Path(selection.clone()), {})
        else:
            self.project = Project(spec.endpoint or dockerhost.DEFAULT, home.path / "compose", variables_of(spec))

    @cached_property
    def spec(self) -> Spec:
        if self._spec:
            return self._spec
        services = sorted(self.project.containers())

        def named(kind: str) -> list[str]:
            return [service for service in services if re.fullmatch(rf"{kind}-\d+", service)]

        config = ClusterConfig()
        config.compose = {"COMPOSE_PROJECT_NAME": self.project.name}
        spec = Spec.create(self.home.name, ComposeNetwork(), config, runtime="docker", endpoint=self.project.endpoint)
        spec.etcd = 3 if len(named("etcd")) > 1 else 1
        spec.apiservers = len(named("apiserver")) or 1
        for container in self.project.containers().values():
            if service_cidr := environment_of(container).get("SERVICE_CIDR"):
                spec.config.service_subnet = service_cidr
        return plan.with_nodes(spec, named("node"))

    @property
    def kubeconfig(self) -> Path:
        if not self.is_clone:
            return self.home.own_kubeconfig
        if self.project.is_one_off:  # no service keeps this container's copy up to date
            kubeconfig.write_own_kubeconfig((toolbox.PKI / "kubeconfig").read_bytes(), toolbox.API_SERVER)
        exported = Path(selection.clone_kubeconfig() or self.project.directory / "kubeconfig")
        if context := target.resolve(self.home.name, str(exported)).context:  # the user may edit this file
            raise ClusterError(
                f"the current context of {exported} is another cluster's; select this one first: "
                f"mk8s config use-context {shlex.quote(context)} --kubeconfig {shlex.quote(str(exported))}"
            )
        return exported

    @property
    def user_kubeconfig(self) -> Path:
        return self.kubeconfig if self.is_clone else super().user_kubeconfig

    @property
    def cluster_flag(self) -> str:
        return "" if self.is_clone else super().cluster_flag

    @property
    def start_command(self) -> str:
        return "docker compose up -d" if self.is_clone else super().start_command

    @property
    def stop_command(self) -> str:
        return "docker compose stop" if toolbox.serves_admin() else super().stop_command

    def is_running(self) -> bool:
        return any(state != DOWN for state in self.states().values())

    def answers_at(self, address: str, port: int) -> bool:
        """Return whether a running container on the cluster's network has this address, or publishes the port there."""
        with self.project.engine() as api:
            containers = api.containers(filters={"network": f"{self.project.name}_cluster"})
        for container in containers:
            published = [(entry.get("IP"), entry.get("PublicPort")) for entry in container["Ports"] or ()]
            addresses = [entry["IPAddress"] for entry in container["NetworkSettings"]["Networks"].values()]
            if (address, port) in published or address in addresses:
                return True
        return False

    def has_image(self, name: str) -> bool:
        return self.project.has_image(name)

    def states(self) -> dict[str, str]:
        return {name: state_of(container) for name, container in self._components().items()}

    def _components(self) -> dict[str, Container]:
        """Return the containers by component, in start order."""
        containers = {plan.component_of(name): each for name, each in self.project.containers().items()}
        containers.pop("pki", None)
        for name in ("scheduler", "controllers"):  # the plan numbers only replicas
            if f"{name}-0" in containers and f"{name}-1" not in containers:
                containers[name] = containers.pop(f"{name}-0")
        return {name: containers[name] for name in sorted(containers, key=plan.start_order)}

    def _alive(self, component: str) -> Container:
        container = self._components().get(component)
        if container is None or state_of(container) == DOWN:
            raise ClusterError(f"{component} is down; start it with: {self.start_command}")
        return container

    def _on_host(self, *command: str) -> bytes:
        admin = self._alive("admin")
        if admin["HostConfig"]["PidMode"] != "host":
            raise ClusterError("the cluster runs an older version: run docker compose up --build --wait first")
        return self.project.execute(admin, *command)


def state_of(container: Container) -> str:
    return {"running": RUNNING, "paused": PAUSED}.get(container["State"]["Status"], DOWN)
