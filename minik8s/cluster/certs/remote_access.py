"""Writes the kubeconfig with which other hosts reach the API server, by the names of ``--listen``.

The API server authenticates every client wherever it is; only its certificate and the kubeconfig's address tie a
cluster to its host. Node networks, pods and NodePorts stay local unless ``extraPortMappings`` with a
``listenAddress`` expose them.
"""

from pathlib import Path

from minik8s.cluster.certs.kubeconfig import Access, release, render, update
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def kubeconfig(home: Home, spec: Spec) -> Path | None:
    """Write the administrator's kubeconfig for use on other hosts and return its path; None if the cluster is local
    only.
    """
    file = home.path / "kubeconfig-remote"
    if not spec.config.hosts and not file.is_symlink() and not file.exists():
        return None
    from minik8s.cluster.certs.certificates import Pki  # noqa: PLC0415

    if not spec.config.hosts:
        if not release(home, file):
            file.unlink()
        return None

    server = spec.api_url(host=spec.config.hosts[0])
    update(file, render(Access(spec.name, server, "admin", "admin"), Pki(home.pki)))
    return file
