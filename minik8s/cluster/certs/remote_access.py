"""Makes the API server usable from other hosts: validates the ``--listen`` names and writes a kubeconfig that uses
them.

The API server authenticates every client wherever it is; only its certificate and the kubeconfig's address tie a
cluster to its host. Node networks, pods and NodePorts stay local unless ``extraPortMappings`` with a
``listenAddress`` expose them.
"""

from collections.abc import Iterable
from pathlib import Path

from minik8s.apimachinery import names as naming
from minik8s.apimachinery.addresses import ipv4
from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.options import outgoing_address


def names(given: Iterable[str]) -> list[str]:
    """Validate and deduplicate ``--listen`` names and addresses. ``0.0.0.0`` becomes this host's outgoing address."""
    hosts = []
    for text in given:
        is_name = not text.replace(".", "").isdecimal() and not naming.dns1123_subdomain(text)
        if not is_name and not ipv4(text):
            raise ClusterError(f"{text!r} is neither a name nor an IPv4 address by which other machines know this one")
        hosts.append(outgoing_address() if text == "0.0.0.0" else text)
    return list(dict.fromkeys(hosts))


def kubeconfig(home: Home, spec: Spec) -> Path | None:
    """Write the administrator's kubeconfig for use on other hosts and return its path; None if the cluster is local
    only.
    """
    file = home.path / "kubeconfig-remote"
    if not spec.settings.get("hosts"):
        file.unlink(missing_ok=True)
        return None
    from minik8s.cluster.certs import kubeconfig
    from minik8s.cluster.certs.certificates import Pki

    server = spec.api_url(host=spec.settings["hosts"][0])
    kubeconfig.update(file, kubeconfig.render(kubeconfig.Access(spec.name, server, "admin", "admin"), Pki(home.pki)))
    return file
