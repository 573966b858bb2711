"""Probes a Compose cluster's components, reads their logs, and takes some out of service."""

import contextlib
import re
import time
from collections.abc import Iterator
from urllib.parse import urlsplit

import orjson

from minik8s.apimachinery import meta
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.parts import STANDARD_READYZ
from minik8s.cluster.providers.compose.containers import SERVICE, STAND_IN_SUFFIX
from minik8s.cluster.providers.compose.parts.handle import ComposeHandle
from minik8s.cluster.providers.compose.project import Container
from minik8s.cluster.providers.interface import DOWN, Foreground, Row


class ComposeComponents(ComposeHandle):
    def start_counts(self) -> dict[str, int]:
        return {name: container["RestartCount"] for name, container in self._components().items()}

    async def health(self, silent: dict[str, str], problems: list[str]) -> list[Row]:
        rows = [_row(name, container) for name, container in self._components().items()]
        alive = [row for row in rows if row.pid]
        try:
            results = self._probe({row.pid: "" if row.name in silent else _readyz(row.name) for row in alive})
        except ClusterError as error:
            problems.append(f"the components cannot be probed: {error}")
            results = [("unknown", 0)] * len(alive)
        for row, (health, memory) in zip(alive, results, strict=True):
            row.health = silent.get(row.name, health)
            row.memory = memory
        return rows

    def _probe(self, urls: dict[int, str]) -> list[tuple[str, int]]:
        arguments = (f"{pid}={url}" for pid, url in urls.items())
        return list(orjson.loads(self._on_host("python", "-m", "minik8s.cluster.providers.probe", *arguments)))

    def _health_of(self, component: str) -> str:
        pid = self._components()[component]["State"]["Pid"]
        return self._probe({pid: _readyz(component)})[0][0] if pid else DOWN

    @contextlib.contextmanager
    def stopped(self, components: list[str]) -> Iterator[bool]:
        was_running = self.is_running()
        try:
            self.stop(components)
            yield was_running
        finally:
            with self.project.engine() as api:
                for name in components if was_running else ():
                    if container := self._components().get(name):  # unless the cluster was removed meanwhile
                        api.start(container["Id"])

    def stop(self, components: list[str]) -> None:
        """Stop components, the last to start first."""
        with self.project.engine() as api:
            for name, container in reversed(self._components().items()):
                if name in components:
                    api.stop(container["Id"], container["Config"].get("StopTimeout"))  # the client waits as long

    def foreground(self, component: str, debug_port: int) -> contextlib.AbstractContextManager[Foreground]:
        self.project.require_compose("run your edits with: docker compose -f docker-compose.yml -f source.yml up -d")
        return self._lent(component, debug_port)

    @contextlib.contextmanager
    def _lent(self, component: str, debug_port: int) -> Iterator[Foreground]:
        from minik8s.cluster.providers.compose import foreground

        containers = self._components()
        if component == "admin":
            raise ClusterError("admin is no part of Kubernetes: choose another component")
        if containers[component]["Name"].endswith(STAND_IN_SUFFIX):
            raise ClusterError(f"{component} already runs in another terminal; if not, run: {self.start_command}")
        kind, _, instance = component.partition("-")
        is_elected = kind in ("scheduler", "controllers")
        names = [component]
        proxy = None
        if kind == "kubelet":
            names.append(f"proxy-{instance}")
            proxy = containers[names[-1]]
        elif instance.isdecimal() and kind != "etcd":  # another replica would get the work
            names = [name for name in containers if re.fullmatch(rf"{kind}-\d+", name)]
        with (
            self.stopped(names),
            foreground.service(
                self.project, containers[component], proxy, is_elected=is_elected, debug_port=debug_port
            ) as attached,
        ):
            yield attached

    def logged(self) -> list[str]:
        return sorted(self._components())

    def log(self, component: str, *, tail: int = -1, follow: bool = False) -> Iterator[bytes]:
        container = self._components()[component]["Id"]
        with self.project.engine() as api:
            yield from api.logs(container, stream=True, follow=follow, tail="all" if tail < 0 else tail)


def _readyz(component: str) -> str:
    return STANDARD_READYZ.get(component.partition("-")[0], "")


def _row(name: str, container: Container) -> Row:
    state = container["State"]
    port = 2379 if name.startswith("etcd") else urlsplit(_readyz(name)).port
    host = container["Config"]["Labels"][SERVICE].removesuffix("-proxy")
    age = time.time() - meta.parse_time(state["StartedAt"]) if state["Pid"] else 0.0
    return Row(name, state["Pid"], f"{host}:{port}" if port else "", DOWN, 0, container["RestartCount"], age)
