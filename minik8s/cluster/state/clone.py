"""Finds the clone in which ``docker compose up`` may have started a cluster. Every command imports this module."""

import contextlib
import os

import minik8s

#: The name of the cluster that ``docker compose up`` runs in a clone, unless one in ``$MK8S_HOME`` has it.
COMPOSE = "compose"
#: Set in Compose's ``admin`` container, to where the clone is mounted.
CLONE_VARIABLE = "MK8S_CLONE"


def clone() -> str:
    """Return the clone that ``$KUBECONFIG`` is in, or ours if we run in it; else an empty string.

    No other working directory counts: a stranger's kubeconfig can run programs.
    """
    if mounted := os.environ.get(CLONE_VARIABLE):
        return mounted
    kubeconfig = os.environ.get("KUBECONFIG")
    candidates = [os.path.dirname(os.path.abspath(kubeconfig))] if kubeconfig else []
    checkout = os.path.dirname(os.path.dirname(os.path.realpath(minik8s.__file__)))
    with contextlib.suppress(OSError):  # the working directory was deleted
        if f"{os.getcwd()}/".startswith(f"{checkout}/"):
            candidates.append(checkout)
    files = ("docker-compose.yml", "small.yml")
    return next((path for path in candidates if all(os.path.exists(f"{path}/{file}") for file in files)), "")
