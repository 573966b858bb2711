"""Runs a stopped service's command in the foreground, in a stand-in for its container that mounts our source.

The stand-in has the service's address, volumes and labels. It only sleeps, so its network outlasts restarts of the
command. To Compose it is a surplus replica, which ``up`` and ``down`` remove if we are killed.
"""

import contextlib
import copy
import importlib.util
import os
from collections.abc import Iterator
from typing import Any

from docker.errors import NotFound

import minik8s
from minik8s.checkout import ROOT
from minik8s.cluster import ClusterError
from minik8s.cluster.providers.compose.containers import STAND_IN_SUFFIX
from minik8s.cluster.providers.compose.project import Container, Project
from minik8s.cluster.providers.foreground import Attached
from minik8s.cluster.providers.interface import Foreground
from minik8s.componentbase import debugging
from minik8s.kubeclient.leaderelection import IDENTITY_VARIABLE

_SOURCE = "/dev-source"
_PID_FILE = "/dev/shm/dev.pid"


@contextlib.contextmanager
def service(
    project: Project, container: Container, proxy: Container | None, *, is_elected: bool, debug_port: int
) -> Iterator[Foreground]:
    """``proxy`` is a stopped container that shares this one's network, and so has to move along."""
    command = list(container["Config"]["Cmd"])
    if is_elected:  # its command is a line of shell
        command[-1] += " --leader-elect-sole-candidate=true"
    config: dict[str, Any] = _config_of(container) | {"Cmd": ["sleep", "infinity"], "StopSignal": "SIGKILL"}
    variables = [f"PYTHONPATH={_SOURCE}", "PYTHONUNBUFFERED=1", f"{IDENTITY_VARIABLE}={container['Name'][1:]}"]
    packages = [str(ROOT / name) for name in ("minik8s", *minik8s.TOP_LEVEL) if (ROOT / name).is_dir()]
    if debug_port:
        debugpy = importlib.util.find_spec("debugpy")
        packages += (debugpy and debugpy.submodule_search_locations) or []
        variables.append(f"{debugging.ADDRESS_VARIABLE}=0.0.0.0:{debug_port}")
        _publish(config, debug_port)
    binds = [f"{path}:{_SOURCE}/{os.path.basename(path)}:ro" for path in packages]
    config["HostConfig"]["Binds"] = [*(config["HostConfig"]["Binds"] or ()), *binds]

    with contextlib.ExitStack() as stack:
        stand_in = stack.enter_context(_running(project, container, config))
        if proxy:
            proxy_config = _config_of(proxy)
            proxy_config["HostConfig"]["NetworkMode"] = f"container:{stand_in['Id']}"
            stack.enter_context(_running(project, proxy, proxy_config))

        def end() -> None:
            with contextlib.suppress(ClusterError):  # it has exited
                project.execute(stand_in, "sh", "-c", f"kill -s KILL $(cat {_PID_FILE})")

        attach = ["docker", f"--host={project.endpoint}", "exec", "--interactive", stand_in["Id"]]
        attach += ["sh", "-c", f'echo $$ > {_PID_FILE}; exec env "$@"', "sh", *variables, *command]
        yield stack.enter_context(contextlib.closing(Attached(command, attach, end)))


def _config_of(container: Container) -> dict[str, Any]:
    """Return the request that creates a second container like this one."""
    config = copy.deepcopy(container["Config"] | {"HostConfig": container["HostConfig"]})
    config["Labels"]["com.docker.compose.container-number"] = "2"
    config["Healthcheck"] = {"Test": ["NONE"]}
    config["HostConfig"]["RestartPolicy"] = {"Name": "no"}
    if container["Id"].startswith(config["Hostname"]) or _shares_network(config):
        config["Hostname"] = ""
    endpoints = {
        network: {field: settings[field] for field in ("IPAMConfig", "Aliases")}
        for network, settings in container["NetworkSettings"]["Networks"].items()
    }
    return config | {"NetworkingConfig": {"EndpointsConfig": endpoints}}


def _shares_network(config: dict[str, Any]) -> bool:
    return config["HostConfig"]["NetworkMode"].startswith("container:")


def _publish(config: dict[str, Any], port: int) -> None:
    if _shares_network(config):
        raise ClusterError("a proxy uses its node's network, and cannot publish a port: leave out --debug-port for pdb")
    binding = {f"{port}/tcp": [{"HostIp": "127.0.0.1", "HostPort": str(port)}]}
    config["ExposedPorts"] = (config.get("ExposedPorts") or {}) | {f"{port}/tcp": {}}
    config["HostConfig"]["PortBindings"] = (config["HostConfig"]["PortBindings"] or {}) | binding


@contextlib.contextmanager
def _running(project: Project, original: Container, config: dict[str, Any]) -> Iterator[Container]:
    with project.engine() as api:
        identifier = api.create_container_from_config(config, original["Name"][1:] + STAND_IN_SUFFIX)["Id"]
        try:
            api.start(identifier)
            yield api.inspect_container(identifier)
        finally:
            with contextlib.suppress(NotFound):  # Compose has removed it
                api.remove_container(identifier, force=True)
