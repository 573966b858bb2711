"""A Compose project, as the engine and the ``docker compose`` command show it. Compose's labels identify its parts."""

import contextlib
import os
import re
import socket
from collections.abc import Iterator
from functools import cache, cached_property
from pathlib import Path
from typing import Any

import docker
from docker.errors import APIError

from minik8s.cluster import ClusterError
from minik8s.cluster.providers.compose.command import Command
from minik8s.cluster.providers.compose.containers import ONE_OFF, PROJECT, SERVICE, STAND_IN_SUFFIX, inspect_services
from minik8s.cluster.state.clone import CLONE_VARIABLE
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose
from minik8s.util.host import programs, statefile

#: Compose reads this file by itself, unless it is given others.
OVERRIDE = "docker-compose.override.yml"
_SCRATCH = ".mk8s-override.yml"
SOCKET = "/var/run/docker.sock"
_ENGINE_TIMEOUT = 300

#: What the engine returns for ``docker inspect``.
type Container = dict[str, Any]


@cache
def compose_command() -> tuple[str, ...]:
    """Return the command of Compose 2 or newer; empty if there is none."""
    for command in (("docker", "compose"), ("docker-compose",)):
        with contextlib.suppress(OSError):
            version = programs.run([*command, "version", "--short"])
            if version.code == 0 and not version.output.startswith("1."):  # some builds call themselves "dev"
                return command
    return ()


def variables_of(spec: Spec) -> dict[str, str]:
    """Return the variables in a cluster's spec, not a copy: a :class:`Project` must see their later changes."""
    layout = spec.layout
    assert isinstance(layout, Compose)
    return layout.variables


def environment_of(container: Container) -> dict[str, str]:
    return dict(variable.split("=", 1) for variable in container["Config"]["Env"] or () if "=" in variable)


def _command(container: Container) -> list[str]:
    """Return a container's ``Cmd``. The engine sends null for a service that has only an entrypoint."""
    return container["Config"].get("Cmd") or []


def _registry_variables(registry: Container) -> dict[str, str]:
    return {"COMPOSE_PROFILES": "registry", "MK8S_REGISTRY_IMAGE": registry["Config"]["Image"]}


def mount_at(container: Container, destination: str) -> dict[str, str]:
    return next(mount for mount in container["Mounts"] if mount["Destination"] == destination)


def engine_socket(admin: Container) -> str:
    """Return the path by which Compose mounted the engine's socket. Docker Desktop reports another as the source."""
    binds = (bind.split(":") for bind in admin["HostConfig"]["Binds"] or ())
    return next((source for source, target, *_ in binds if target == SOCKET), mount_at(admin, SOCKET)["Source"])


class Project:
    """The project in ``directory``. Without ``variables``, they and its name are taken from its containers."""

    def __init__(self, endpoint: str, directory: Path, variables: dict[str, str]) -> None:
        self.endpoint = endpoint
        self.directory = directory
        self._variables = variables
        self._api_version = "auto"
        #: Whether this process runs in a container of the project's service ``admin``.
        self.is_inside = not variables and CLONE_VARIABLE in os.environ

    @contextlib.contextmanager
    def engine(self) -> Iterator[Any]:
        """Yield a ``docker.APIClient``, and turn its errors into ClusterError."""
        try:
            api = docker.APIClient(base_url=self.endpoint, version=self._api_version, timeout=_ENGINE_TIMEOUT)
            self._api_version = api.api_version  # to report it, the engine runs several programs
            api.ping()
        except (docker.errors.DockerException, OSError) as error:
            raise ClusterError(f"the Docker engine at {self.endpoint} {_why_unreachable(error)}") from None
        try:
            with api:
                yield api
        except docker.errors.APIError as error:
            raise ClusterError(f"the Docker engine says: {error.explanation}") from None

    @property
    def name(self) -> str:
        """The project's name; empty for a clone that has no containers."""
        if self._variables:
            return self._variables["COMPOSE_PROJECT_NAME"]
        return self._admin_labels().get(PROJECT, "")

    @cached_property
    def is_one_off(self) -> bool:
        """Whether this process runs in a container of ``docker compose run admin``, which outlives the services."""
        return self.is_inside and self._admin_labels().get(ONE_OFF) == "True"

    def _admin_labels(self) -> dict[str, str]:
        with self.engine() as api:
            if self.is_inside:
                return dict(api.inspect_container(socket.gethostname())["Config"]["Labels"])
            admins = api.containers(all=True, filters={"label": [f"{SERVICE}=admin", f"{ONE_OFF}=False"]})
        projects = {}
        for labels in (admin["Labels"] for admin in admins):
            if Path(labels.get(f"{PROJECT}.working_dir", "/")).resolve() == self.directory.resolve():
                projects[labels[PROJECT]] = dict(labels)
        if chosen := os.environ.get("COMPOSE_PROJECT_NAME"):
            return projects.get(chosen, {})
        if len(projects) > 1:
            raise ClusterError(f"set COMPOSE_PROJECT_NAME to the cluster that you mean: {' or '.join(projects)}")
        return next(iter(projects.values()), {})

    def containers(self) -> dict[str, Container]:
        """Return the container of each service that has one, by service."""
        with self.engine() as api:
            return inspect_services(api, self.name)

    def unready(self) -> list[str]:
        """Return the services that are being restarted, or whose health check has not passed."""
        conditions = ({"health": ["starting", "unhealthy"]}, {"status": "restarting"})
        labels = {"label": [f"{PROJECT}={self.name}", f"{ONE_OFF}=False"]}
        with self.engine() as api:
            listed = [entry for condition in conditions for entry in api.containers(filters=labels | condition)]
        return sorted({entry["Labels"][SERVICE] for entry in listed})

    def has_image(self, name: str) -> bool:
        with self.engine() as api, contextlib.suppress(APIError):
            return bool(api.inspect_image(name))
        return False

    def execute(self, container: Container, *command: str) -> bytes:
        """Run a command in a running container, and return its output."""
        with self.engine() as api:
            process = api.exec_create(container["Id"], command)
            output, errors = api.exec_start(process, demux=True)
            if api.exec_inspect(process)["ExitCode"]:
                reason = (errors or output or b"").decode(errors="replace").strip().rpartition("\n")[2]
                raise ClusterError(f"{command[0]} failed in {container['Name'].lstrip('/')}: {reason}")
        return output or b""

    # -- the command --

    def require_compose(self, alternative: str = "") -> None:
        """Raise ClusterError if Compose cannot be run. ``alternative`` is a command for a user without Python."""
        if self.is_inside:
            refusal = "this needs docker compose, which the admin container lacks: run it with ./mk8s in the clone"
            raise ClusterError(f"{refusal}\nwith Docker alone, {alternative}" if alternative else refusal)
        if not compose_command():
            raise ClusterError("this needs Docker Compose 2.20 or newer: install it, so that docker compose works")

    @cached_property
    def variables(self) -> dict[str, str]:
        """The variables with which the project was started. The user's shell may have others by now."""
        if self._variables or not (containers := self.containers()):
            return self._variables
        admin = containers["admin"]
        words = [word for each in containers.values() for word in _command(each) + (each["Config"]["Env"] or [])]
        patterns = {
            "MK8S_API_PORT": r"(?:--admin-server \S+:|MK8S_API_PUBLISHED_PORT=)(\d+)",  # pki may have been pruned
            "MK8S_TRUSTED_PROXIES": r"--trusted-proxies=(\S+)",
            "MK8S_HTTP_PORT": r"--http-port=(\d+)",
            "MK8S_HTTPS_PORT": r"--https-port=(\d+)",
            "MK8S_DASHBOARD_PORT": r"MK8S_DASHBOARD_PUBLISHED_PORT=(\d+)",
            "MK8S_REGISTRY_PORT": r"\bREGISTRY_PORT=(\d+)",
            "MK8S_OPEN_REGISTRY": r"\bMK8S_OPEN_REGISTRY=(\w+)",
            "MK8S_SERVICE_CIDR": r"\bSERVICE_CIDR=([\d./]+)",
            "MK8S_SUBNET_PREFIX": r"\bADDRESS=([\d.]+)\.\d+",
        }
        matches = {name: re.search(pattern, " ".join(words)) for name, pattern in patterns.items()}
        # `docker compose run` recreates pki from the files that it is given, which may not be the cluster's.
        lasting = [container for service, container in containers.items() if service != "pki"]
        newest = max(lasting, key=lambda container: container["Created"])
        return {
            "COMPOSE_PROJECT_NAME": self.name,
            "COMPOSE_FILE": newest["Config"]["Labels"][f"{PROJECT}.config_files"].replace(",", ":"),
            "MK8S_DOCKER_SOCKET": engine_socket(admin),
            "MK8S_IMAGE": admin["Config"]["Image"],
            **(_registry_variables(containers["registry"]) if "registry" in containers else {}),
            **{name: match[1] for name, match in matches.items() if match},
        }

    def commands(self) -> dict[str, list[str]]:
        """Return the command of each service's container, unless ``mk8s dev`` has replaced it."""
        containers = self.containers().items()
        return {name: _command(each) for name, each in containers if not each["Name"].endswith(STAND_IN_SUFFIX)}

    def compose(self, *arguments: str, override: str = "", quiet: bool = False) -> bytes:
        """Run ``docker compose`` on the project, as :meth:`run` does. ``override`` is the text of one more file."""
        with self.composing(*arguments, override=override, quiet=quiet) as command:
            command.wait()
        return command.output

    @contextlib.contextmanager
    def composing(self, *arguments: str, override: str = "", quiet: bool = False) -> Iterator[Command]:
        """Like :meth:`compose`, but yield the running command, which the end of the block ends."""
        self.require_compose()
        variables = dict(self.variables)
        with contextlib.ExitStack() as cleanup:
            if "COMPOSE_FILE" in variables:
                listed = variables["COMPOSE_FILE"].split(":")
                files = [file for file in listed if os.path.basename(file) not in (OVERRIDE, _SCRATCH)]
                files += [OVERRIDE] if (self.directory / OVERRIDE).exists() else []
                variables["COMPOSE_FILE"] = ":".join([*files, _SCRATCH] if override else files)
            if override:
                statefile.write(self.directory / _SCRATCH, override.encode(), durable=False)
                cleanup.callback((self.directory / _SCRATCH).unlink)
            yield cleanup.enter_context(self._running([*compose_command(), *arguments], variables, quiet=quiet))

    def run(self, command: list[str], variables: dict[str, str], *, quiet: bool = False) -> bytes:
        """Run one of Docker's commands against the project's engine. Return its output: if ``quiet``, only stdout."""
        with self._running(command, variables, quiet=quiet) as running:
            running.wait()
        return running.output

    def _running(self, words: list[str], variables: dict[str, str], *, quiet: bool) -> contextlib.closing[Command]:
        environment = os.environ | variables | {"DOCKER_HOST": self.endpoint}
        environment.pop("DOCKER_CONTEXT", None)
        return contextlib.closing(Command(words, self.directory, environment, quiet=quiet))


def _why_unreachable(error: BaseException) -> str:
    """Explain the first failure behind the errors in which Docker's client has wrapped it."""
    while not isinstance(error, OSError) or error.errno is None:
        if (earlier := error.__cause__ or error.__context__) is None:
            break
        error = earlier
    if isinstance(error, PermissionError):
        return "refuses this user"
    if isinstance(error, FileNotFoundError | ConnectionRefusedError):
        return "does not answer: start it"
    return f"does not answer as it should ({error}): restart it, or set DOCKER_HOST to another"
