"""Removes all of a node's containers from the Docker engine, for ``mk8s down``. The kubelet need not be running."""

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import docker

from minik8s.kubelet.cri.docker import podcgroups
from minik8s.kubelet.cri.docker.objects import ROOT_DIR, TYPE
from minik8s.kubelet.network.cni import attachment
from minik8s.util.host import trees

#: A removal mostly waits, for the container's exit and for the disk.
_CONCURRENT_REMOVALS = 8


def purge(endpoint: str, root_dir: str, grace_period: int = 0) -> list[str]:
    """Remove the node's containers from the engine, and return one message per failure.

    With a ``grace_period``, they first get their stop signal and that many seconds to exit.
    """
    root = os.path.realpath(root_dir)
    try:
        api = docker.APIClient(base_url=endpoint.removeprefix("docker+"), version="auto")
    except docker.errors.DockerException as error:
        return [f"the Docker engine at {endpoint} does not answer: {error}"]
    try:
        cgroup_driver = api.info().get("CgroupDriver", "")
        entries = api.containers(all=True, filters={"label": f"{ROOT_DIR}={root}"})
        sandboxes = [entry for entry in entries if entry["Labels"].get(TYPE) == "podsandbox"]
        containers = [entry for entry in entries if entry["Labels"].get(TYPE) != "podsandbox"]
        if grace_period:
            _stop(api, [entry["Id"] for entry in containers], grace_period)
        # Podman keeps a container whose namespaces others use: a sandbox, or an ephemeral container's target.
        refused = _remove_all(api, containers) + _remove_all(api, sandboxes)
        problems = [problem for entry in refused if (problem := _remove(api, entry))]
    finally:
        api.close()
    if not problems:
        try:
            podcgroups.remove_all(root_dir, cgroup_driver)
        except OSError as error:
            problems.append(f"the pods' cgroups: {error}")
    problems += attachment.purge(Path(root, "docker", "network"))
    trees.remove(os.path.join(root, "docker"), ignore_errors=True)
    return problems


def _remove_all(api: Any, entries: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Remove containers concurrently, and return those that the engine kept."""
    with ThreadPoolExecutor(_CONCURRENT_REMOVALS) as pool:
        refusals = pool.map(partial(_remove, api), entries)
        return [entry for entry, refusal in zip(entries, refusals, strict=True) if refusal]


def _remove(api: Any, entry: dict[str, Any]) -> str:
    """Remove a container. Return the engine's refusal, or an empty string."""
    try:
        with contextlib.suppress(docker.errors.NotFound):
            api.remove_container(entry["Id"], v=True, force=True)
    except docker.errors.APIError as error:
        return f"container {entry['Names'][0]}: {error.explanation}"
    return ""


def _stop(api: Any, containers: list[str], grace_period: int) -> None:
    """Stop these containers concurrently."""

    def stop(container: str) -> None:
        with contextlib.suppress(OSError):  # the engine's errors are OSErrors; the removal reports what is left
            api.stop(container, timeout=grace_period)

    with ThreadPoolExecutor(max(len(containers), 1)) as pool:
        list(pool.map(stop, containers))
