"""Finds the local cluster that a kubeconfig refers to."""

import contextlib
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home, clusters
from minik8s.componentbase.auth.kubeconfig import Config, ConfigError


def home_of(config: Config) -> Home | None:
    """Return the local cluster, running or not, that has the configuration's CA; None if there is none.

    A cluster in another ``MK8S_HOME`` is found if the kubeconfig is in its directory.
    """
    folders = (Path(file).parent.resolve() for file in config.files)
    candidates = [Home.at(folder) for folder in folders if (folder / "cluster.json").is_file()]
    with contextlib.suppress(ClusterError, OSError):  # this user has no readable MK8S_HOME
        candidates += clusters()
    for home in candidates:
        with contextlib.suppress(OSError):  # it belongs to another user, or is being removed
            if (home.pki / "ca.crt").read_bytes().strip() == config.ca.strip():
                return home
    if kubeconfig := selection.clone_kubeconfig():
        with contextlib.suppress(ConfigError):
            if Config.load(kubeconfig).ca == config.ca and not Home(selection.COMPOSE).exists():
                return Home(selection.COMPOSE)
    return None
