"""Selects the cluster for a command that names none: ``default`` if it exists, else the only one.

Running clusters take precedence over a clone's Compose cluster, and that over stopped ones. Every command imports this
module, so it imports little.
"""

import contextlib
import os

from minik8s.cluster import ClusterError
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE, clone
from minik8s.util.host import roots

DEFAULT = "default"
#: The cluster of ``mk8s learn``.
COURSE = "course"
#: Set in the container in which a command runs beside the data of a Compose cluster.
TOOLBOX_VARIABLE = "MK8S_TOOLBOX"


class AmbiguousCluster(ClusterError):
    """There are several local clusters, and the command names none."""


def cluster(named: str | None, flag: str = "--name") -> str:
    """Return the name of the cluster to act on; ``default`` if none exists. Raises ClusterError, listing the choices,
    if it is ambiguous.
    """
    if named is not None:
        return named
    if _is_in_course():
        return COURSE
    folder = roots.current()
    existing = roots.names(folder)
    excludes_the_clone = COMPOSE in existing or roots.is_temporary(folder)
    may_be_the_clone = not excludes_the_clone and clone_kubeconfig()
    if may_be_the_clone and not any(_is_running(f"{folder}/{name}") for name in existing):
        return COMPOSE
    if len(existing) > 1:
        existing = [name for name in existing if _is_running(f"{folder}/{name}")] or existing
    if DEFAULT in existing or not existing:
        return DEFAULT
    if len(existing) == 1:
        return existing[0]
    choices = "".join(f"\n  {flag} {name}" for name in existing)
    raise AmbiguousCluster(f"there are several clusters; say which one you mean:{choices}")


def for_purge(named: str | None) -> str:
    """Return the cluster that ``down --purge`` deletes. Without a name, that is the one that ``up`` would make.

    Raises ClusterError if other commands would select another, by :func:`cluster` or through ``$KUBECONFIG``.
    """
    if named is not None or _is_in_course():
        return cluster(named)
    folder = roots.current()
    existing = roots.names(folder)
    try:
        selected = [cluster(None)]
    except AmbiguousCluster:
        selected = existing
    listed = {os.path.realpath(path) for path in os.environ.get("KUBECONFIG", "").split(os.pathsep) if path}
    selected += [name for name in existing if os.path.realpath(f"{folder}/{name}/kubeconfig") in listed]
    others = sorted(set(selected) - {DEFAULT})
    if not others:
        return DEFAULT
    choices = [*others, DEFAULT] if DEFAULT in existing else others
    commands = "".join(f"\n  mk8s down --name {name} --purge" for name in choices)
    raise ClusterError(
        f"without --name, --purge deletes only the cluster {DEFAULT}, and other commands here select another. "
        f"Nothing was deleted; say which one you mean:{commands}"
    )


def for_up() -> str:
    """Return the cluster that ``up`` starts if it names none. In the course's terminal it may only resume that one."""
    if not _is_in_course():
        return DEFAULT
    if not roots.has_spec(f"{os.environ['MK8S_HOME']}/{COURSE}"):
        raise ClusterError(
            "this terminal points at the course, which has no cluster now: run mk8s learn start, "
            "or open another terminal for a cluster of your own"
        )
    return COURSE


def _is_in_course() -> bool:
    return os.environ.get("MK8S_HOME") == f"{os.environ.get('MK8S_COURSE')}/.course"


def is_in_cluster_container() -> bool:
    """Return whether this process runs in a container on a cluster's network, and not on the user's machine."""
    return CLONE_VARIABLE in os.environ or TOOLBOX_VARIABLE in os.environ


def clone_kubeconfig() -> str:
    """Return the kubeconfig of the :func:`clone`'s cluster, which has one while it runs; else an empty string."""
    if os.environ.get(CLONE_VARIABLE):
        return os.path.expanduser("~/.kube/config")
    if directory := clone():
        with contextlib.suppress(OSError), open(f"{directory}/kubeconfig", "rb") as file:
            if b"mk8s-compose" in file.read():
                return file.name
    return ""


def _is_running(folder: str) -> bool:
    from minik8s.cluster.state import pidfile  # noqa: PLC0415

    record = pidfile.load(f"{folder}/run/supervisor.pid")
    return record.alive if record else os.path.exists(f"{folder}/compose/kubeconfig")
