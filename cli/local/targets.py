"""Resolves the cluster and the components of a command that acts on their processes."""

import contextlib
from collections.abc import Iterator

from minik8s.cli.local import sudo
from minik8s.cli.localcluster import lookup
from minik8s.cli.localcluster.lookup import ClusterNameFlags
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cluster import ClusterError
from minik8s.cluster.operations import faults
from minik8s.cluster.state import selection
from minik8s.cluster.state.clone import COMPOSE
from minik8s.cluster.state.home import Home


@contextlib.contextmanager
def running_cluster(options: ClusterNameFlags) -> Iterator[Home]:
    """Yield the running cluster that the options select, and turn a ClusterError in the block into a CliError."""
    # Ignoring one of these would break the local cluster when the user meant another.
    if remote_flags := sorted(options.given & lookup.SERVER_FLAGS):
        raise UsageError(
            f"--{remote_flags[0]} does not apply: this command acts on a cluster of this machine, chosen by --name"
        )
    named = lookup.cluster_name(options)
    try:
        home = Home(selection.cluster(named))
        if home.name != COMPOSE and not (home.exists() and faults.is_running(home)):
            verb = " ".join([options.command, *options.words, *(["--heal"] if "heal" in options.given else [])])
            if advice := sudo.running_elsewhere(named, verb):
                raise ClusterError(advice)
        faults.require_running(home)
        yield home
    except (ClusterError, PermissionError) as error:
        raise CliError(str(error)) from None


def named_components(home: Home, options: ClusterNameFlags) -> list[str]:
    """Resolve all the names before anything is done, so that a misspelt one leaves the cluster as it is."""
    known = faults.components(home)
    if not options.words:
        raise UsageError(f"name a component: {', '.join(known)}")
    return list(dict.fromkeys(name for word in options.words for name in _replicas(word, known)))


def _replicas(word: str, known: list[str]) -> list[str]:
    """Resolve a name. That of a component with leader election stands for all its replicas, since any may lead."""
    is_elected = word in ("scheduler", "controllers")
    return [name for name in known if is_elected and name.partition("-")[0] == word] or [faults.resolve(word, known)]
