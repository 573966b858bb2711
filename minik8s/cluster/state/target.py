"""Resolves the cluster that a command talks to: its directory, its kubeconfig and its context.

Whoever has or had a local cluster reaches another one only by a flag or ``$KUBECONFIG``, because ``~/.kube/config``
often selects production. For anybody else ``mk8s`` follows kubectl's rules. Every command imports this module, so it
imports little.
"""

import os
import shlex
from typing import Any, NamedTuple

from minik8s.cluster import ClusterError
from minik8s.cluster.state import origin, selection
from minik8s.cluster.state.clone import COMPOSE
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.util.host import roots

_USER_KUBECONFIG = "~/.kube/config"
_OTHER_CLUSTER = "to use another cluster, pass --kubeconfig ~/.kube/config or set KUBECONFIG"


class Target(NamedTuple):
    """Where a command's requests go."""

    #: The directory of the local cluster; empty if the user has named the kubeconfig.
    home: str = ""
    #: None stands for kubectl's rules: ``$KUBECONFIG``, else ``~/.kube/config``, else the pod's service account.
    kubeconfig: str | None = None
    #: Empty for the kubeconfig's current context.
    context: str = ""


def resolve(name: str = "", kubeconfig: str = "", context: str = "", *, overridden: bool = False) -> Target:
    """Return the target of ``--cluster-name``, ``--kubeconfig`` and ``--context``. Raises ClusterError unless they and
    the environment name exactly one.

    ``overridden`` says that another flag, such as ``--server``, chooses the server.
    """
    target = _locate(name, kubeconfig, has_server_flag=bool(context) or overridden)
    if target.home and not overridden:
        require_own_server(target.home)
    elif not context and not overridden and (home := _owner(target.kubeconfig)):
        require_own_server(home)
    if context or overridden or not target.home:
        return target._replace(context=context)
    return target._replace(context=_own_context(target, is_named=bool(name)))


def kubeconfig_file(name: str = "", kubeconfig: str = "") -> str | None:
    """Return the file of :func:`resolve`, whatever its current context is: for commands that only read or edit it."""
    target = _locate(name, kubeconfig, has_server_flag=False)
    if target.home and origin.original(target.home):  # the file is still its original's
        require_own_server(target.home)
    return target.kubeconfig


def _locate(name: str, kubeconfig: str, *, has_server_flag: bool) -> Target:
    if kubeconfig:
        return Target(os.path.join(roots.current(), name) if name else "", kubeconfig)
    listed = [path for path in os.environ.get("KUBECONFIG", "").split(os.pathsep) if path]
    if listed and not name:
        # If a purge has removed the file, kubectl's rules would go on to the service account of a CI job's pod.
        is_gone = not any(map(os.path.exists, listed)) and roots.had_cluster()
        return Target(kubeconfig=listed[-1] if is_gone else None)

    try:
        target = _local(selection.cluster(name or None, "--cluster-name"))
    except selection.AmbiguousCluster as error:
        problem = f"{error}\nOr, {_OTHER_CLUSTER}"
    else:
        if target:
            return target
        if name:
            raise ClusterError(_absence(name))
        if not roots.had_cluster():
            return Target()
        problem = f"{_absence('')}. Or, {_OTHER_CLUSTER}"

    user_file = os.path.expanduser(_USER_KUBECONFIG)
    if has_server_flag:
        return Target(kubeconfig=user_file)
    if home := _merged_home(user_file):
        return Target(home, user_file)
    raise ClusterError(problem)


def _absence(name: str) -> str:
    """Say why no cluster of this name, or none at all, was found."""
    folder = roots.current()
    if roots.is_closed(folder):
        return f"you may not read {folder}: run this as its owner, or set MK8S_HOME to a directory of yours"
    if name:
        return f"there is no cluster {name} in {folder}; 'mk8s up --name {name}' starts it"
    return f"there is no local cluster in {folder}; 'mk8s up' starts a cluster"


def _local(name: str) -> Target | None:
    """Return the local cluster of this name, if there is one."""
    home = os.path.join(roots.current(), name)
    kubeconfig = os.path.join(home, "kubeconfig")
    # A purge leaves the kubeconfig behind if the user has added credentials to it.
    exists = os.path.exists(kubeconfig) and roots.has_spec(home)
    if name == COMPOSE and not exists and (of_clone := selection.clone_kubeconfig()):
        roots.record(roots.current())  # `docker compose down` removes every other sign of it
        return Target(home, of_clone)
    if not exists:
        return None
    return Target(home, kubeconfig)


def _owner(kubeconfig: str | None) -> str:
    """Return the cluster in whose directory this kubeconfig, or else the first of ``$KUBECONFIG``, was written."""
    folder, name = os.path.split(os.path.abspath(kubeconfig or os.environ.get("KUBECONFIG", "").split(os.pathsep)[0]))
    return folder if name in ("kubeconfig", "kubeconfig-remote") and roots.has_spec(folder) else ""


def require_own_server(home: str) -> None:
    """Raise ClusterError if a cluster's kubeconfig leads to no server yet, or to that of another cluster."""
    if original := origin.original(home):
        problem = f"is a copy of {original} and is not running"
    elif origin.api_server(home).get("server") == origin.NO_SERVER:
        problem = "has not run since it was restored, copied or moved"
    elif twin := origin.running_twin(home):
        problem = f"is not running, and the cluster in {twin} has its keys and its port"
    else:
        return
    folder, name = os.path.split(home)
    variable = "" if folder == roots.current() else f"MK8S_HOME={shlex.quote(folder)} "
    raise ClusterError(f"cluster {name} {problem}; start it: {variable}mk8s up --name {name}")


def _own_context(target: Target, *, is_named: bool) -> str:
    """Return a context of the target's file that leads to its local cluster; empty if the current one does.

    A login tool may have added another cluster to the file, and selected it.
    """
    assert target.kubeconfig
    own = _read_own_kubeconfig(target.home)
    if own and own == origin.read_or_empty(target.kubeconfig):
        return ""
    if not os.path.exists(target.kubeconfig):  # loading it will say so
        return ""
    document = kubeconfigfile.read(target.kubeconfig)
    name = os.path.basename(target.home)
    clusters = [
        entry["name"]
        for entry in document.get("clusters") or []
        if _is_entry_of(entry, name, own) and not leads_to_other(entry["cluster"], target.home)
    ]
    contexts = [
        entry["name"] for entry in document.get("contexts") or [] if entry["context"].get("cluster") in clusters
    ]
    current = document.get("current-context") or ""
    if current in contexts:
        return ""
    if not contexts:
        raise ClusterError(f"{target.kubeconfig} has no context of the cluster {name}; pass --context to use another")
    if current and not is_named:
        raise ClusterError(
            f"the current context of {target.kubeconfig} is {current}, which does not lead to the cluster {name}; "
            f"say which one you mean:\n  --cluster-name {name}\n  --context {current}"
        )
    return f"mk8s-{name}" if f"mk8s-{name}" in contexts else str(contexts[0])


def _is_entry_of(entry: dict[str, Any], name: str, own_kubeconfig: bytes) -> bool:
    """Return whether a kubeconfig's cluster entry is that of the local cluster ``name``."""
    return entry["name"] == f"mk8s-{name}" or _has_authority_of(entry["cluster"], own_kubeconfig)


def leads_to_other(cluster: dict[str, Any], home: str) -> bool:
    """Return whether a kubeconfig's cluster is another local one than ``home``, even if that has the same CA."""
    if cluster.get("server") == origin.api_server(home).get("server"):
        return False
    servers = filter(None, map(origin.api_server, _all_homes()))
    return any(server.items() <= cluster.items() for server in servers)


def _all_homes() -> list[str]:
    return [os.path.join(root, name) for root in roots.known() for name in roots.names(root)]


def _has_authority_of(cluster: dict[str, Any], own_kubeconfig: bytes) -> bool:
    authority = cluster.get("certificate-authority-data")
    return bool(authority) and f'"{authority}"'.encode() in own_kubeconfig


def _merged_home(user_file: str) -> str:
    """Return the local cluster that ``up --merge-kubeconfig`` or ``mk8s kind`` made the file's current context.

    Its CA identifies it. Its name does not, since a cluster on another machine may have the same.
    """
    if not os.path.exists(user_file):
        return ""
    document = kubeconfigfile.read(user_file)
    contexts = {entry["name"]: entry["context"] for entry in document.get("contexts") or []}
    clusters = {entry["name"]: entry["cluster"] for entry in document.get("clusters") or []}
    context = contexts.get(document.get("current-context"), {})
    cluster = clusters.get(context.get("cluster"), {})
    for home in _all_homes():
        has_authority = _has_authority_of(cluster, _read_own_kubeconfig(home))
        if has_authority and not origin.original(home) and not leads_to_other(cluster, home):
            return home
    return ""


def _read_own_kubeconfig(home: str) -> bytes:
    """Return the kubeconfig that ``up`` last wrote for its own use, which the user does not edit."""
    return origin.read_or_empty(os.path.join(home, "kubeconfigs", "mk8s"))
