"""Finds the local cluster that a kubeconfig or a command's flags refer to."""

import contextlib
from pathlib import Path

from minik8s.cli import flags
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import UsageError
from minik8s.cluster import ClusterError
from minik8s.cluster.state import selection
from minik8s.cluster.state.clone import COMPOSE
from minik8s.cluster.state.home import Home, clusters
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.util.host import roots

#: The global flags that select an API server, and those that select a user of it.
SERVER_FLAGS = {"kubeconfig", "context", "cluster", "server"}
_IDENTITY_FLAGS = {"as", "as-group", "as-uid", "client-certificate", "token", "user", "username"}


class ClusterNameFlags(GlobalOptions):
    name: str = flags.string("name of the cluster (default: the running one)")


def cluster_name(options: ClusterNameFlags) -> str | None:
    """Return the cluster's name, if any, for a command that acts on its processes or files and not through its API.

    Raises UsageError for two different names, and for an identity, whose permissions would not limit the command.
    """
    own_flags = {flag.name for flag in flags.declared_flags(type(options), beyond=GlobalOptions)}
    if identity_flags := sorted((options.given - own_flags) & _IDENTITY_FLAGS):
        raise UsageError(f"--{identity_flags[0]} does not apply: this command does not go through the API server")
    if options.name and options.cluster_name not in ("", options.name):
        raise UsageError("--name and --cluster-name select different clusters")
    return options.name or options.cluster_name or None


def home_of(config: Config) -> Home | None:
    """Return the local cluster, running or not, that has the configuration's CA; None if there is none.

    A cluster in another ``MK8S_HOME`` is found if the kubeconfig is in its directory.
    """
    folders = (Path(file).parent.resolve() for file in config.files)
    candidates = [Home.at(folder) for folder in folders if roots.has_spec(folder)]
    with contextlib.suppress(ClusterError, OSError):  # this user has no readable MK8S_HOME
        candidates += clusters()
    for home in candidates:
        with contextlib.suppress(OSError):  # it belongs to another user, or is being removed
            if (home.pki / "ca.crt").read_bytes().strip() == config.ca.strip():
                return home
    if kubeconfig := selection.clone_kubeconfig():
        with contextlib.suppress(ConfigError):
            if Config.load(kubeconfig).ca == config.ca and not Home(COMPOSE).exists():
                return Home(COMPOSE)
    return None
