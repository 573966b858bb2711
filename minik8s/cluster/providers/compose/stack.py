"""A project's containers as the cluster's components. Every part of the provider works through this."""

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.planning import compose as plan
from minik8s.cluster.planning.parts import STANDARD_READYZ
from minik8s.cluster.providers.compose.project import Container, Project, environment_of, mount_at
from minik8s.cluster.providers.interface import DOWN, PAUSED, RUNNING

KILL_TIMEOUT = 30.0
#: Programs in the image of ``admin``, which may still be the previous release's.
_PROBE = "minik8s.cluster.providers.probe"
_PURGE = "minik8s.kubelet.containerized"
_PRINT_RELEASE = "import importlib.metadata; print(importlib.metadata.version('minik8s'))"


class Stack:
    """A clone's project is started by its user, and any other by ``mk8s up``. ``start_command`` says how."""

    def __init__(self, project: Project, start_command: str, *, is_clone: bool) -> None:
        self.project = project
        self.start_command = start_command
        self.is_clone = is_clone

    def containers(self) -> dict[str, Container]:
        """Return the containers by component, in start order."""
        containers = {plan.component_of(name): each for name, each in self.project.containers().items()}
        containers.pop("pki", None)
        for name in ("scheduler", "controllers"):  # the plan numbers only replicas
            if f"{name}-0" in containers and f"{name}-1" not in containers:
                containers[name] = containers.pop(f"{name}-0")
        return {name: containers[name] for name in sorted(containers, key=plan.start_order)}

    def states(self) -> dict[str, str]:
        return {name: state_of(container) for name, container in self.containers().items()}

    def is_running(self) -> bool:
        return any(state != DOWN for state in self.states().values())

    def running_releases(self) -> list[str]:
        """Return the release in each of our images that has a running container. A user's services may have others."""
        by_image: dict[str, Container] = {}
        for name, container in self.containers().items():
            if state_of(container) == RUNNING and (name == "admin" or "MK8S_HOME" in environment_of(container)):
                by_image.setdefault(container["Image"], container)
        outputs = (self.project.execute(each, "python", "-c", _PRINT_RELEASE) for each in by_image.values())
        return [output.decode().strip() for output in outputs]

    def alive(self, component: str) -> Container:
        container = self.containers().get(component)
        if container is None or state_of(container) == DOWN:
            raise ClusterError(f"{component} is down; start it with: {self.start_command}")
        return container

    def on_host(self, *command: str) -> bytes:
        """Run a command in ``admin``, which sees the processes of the engine's host, and return its output."""
        admin = self.alive("admin")
        if admin["HostConfig"]["PidMode"] != "host":
            raise ClusterError("the cluster runs an older version: run docker compose up --build --wait first")
        return self.project.execute(admin, *command)

    def probe(self, urls: dict[int, str]) -> list[tuple[str, int]]:
        """Return the health and memory of each process. ``urls`` has their readiness endpoints by pid."""
        arguments = (f"{pid}={url}" for pid, url in urls.items())
        return list(orjson.loads(self.on_host("python", "-m", _PROBE, *arguments)))

    def health_of(self, component: str) -> str:
        pid = self.containers()[component]["State"]["Pid"]
        return self.probe({pid: readyz(component)})[0][0] if pid else DOWN

    def stop(self, components: list[str]) -> None:
        """Stop components, the last to start first."""
        with self.project.engine() as api:
            for name, container in reversed(self.containers().items()):
                if name in components:
                    api.stop(container["Id"], container["Config"].get("StopTimeout"))  # the client waits as long

    def issue_credentials(self) -> None:
        if not self.project.is_one_off:
            self.project.compose("up", "--detach", "--no-deps", "pki")
        with self.project.engine() as api:
            pki = self.project.containers()["pki"]["Id"]
            if self.project.is_one_off:
                api.start(pki)
            if api.wait(pki)["StatusCode"]:
                raise ClusterError(f"no certificates were issued: {api.logs(pki, tail=5).decode(errors='replace')}")

    def remove_pods(self, node: str) -> None:
        pods = mount_at(self.alive("admin"), "/pods")["Source"]
        purge = ("-m", _PURGE, "--purge", f"--endpoint={dockerhost.DEFAULT}")
        self.on_host("env", "MK8S_CONTAINERIZED=1", "python", *purge, f"--root-dir={pods}/{node}")


def state_of(container: Container) -> str:
    return {"running": RUNNING, "paused": PAUSED}.get(container["State"]["Status"], DOWN)


def readyz(component: str) -> str:
    return STANDARD_READYZ.get(component.partition("-")[0], "")
