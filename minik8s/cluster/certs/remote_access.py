"""How other machines reach a cluster's API server: the names in its certificate, and a kubeconfig that they can use.

The API server asks everybody who he is, wherever he comes from; only the certificate and the address in the kubeconfig keep a
cluster to its machine. Nodes that have a network of their own, their pods and NodePorts are still this machine's alone:
``extraPortMappings`` with a ``listenAddress`` open a port for them.
"""

from collections.abc import Iterable
from pathlib import Path

from minik8s.apimachinery import names as naming
from minik8s.apimachinery.addresses import ipv4
from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home
from minik8s.cluster.spec import Spec
from minik8s.componentbase.options import outgoing_address


def names(given: Iterable[str]) -> list[str]:
    """Names and IPv4 addresses, each once; ``0.0.0.0`` stands for the one that this machine's own traffic has."""
    found = []
    for text in given:
        if not ipv4(text) and (text.replace(".", "").isdecimal() or naming.dns1123_subdomain(text)):
            raise ClusterError(f"{text!r} is neither a name nor an IPv4 address by which other machines know this one")
        found.append(outgoing_address() if text == "0.0.0.0" else text)
    return list(dict.fromkeys(found))


def kubeconfig(home: Home, spec: Spec) -> Path | None:
    """Write the administrator's kubeconfig for other machines; None when the cluster is this machine's alone."""
    file = home.path / "kubeconfig-remote"
    if not spec.settings.get("hosts"):
        file.unlink(missing_ok=True)
        return None
    from minik8s.cluster.certs import kubeconfig
    from minik8s.cluster.certs.certificates import Pki

    server = spec.api_url(host=spec.settings["hosts"][0])
    kubeconfig.save(file, kubeconfig.render(kubeconfig.Access(spec.name, server, "admin", "admin"), Pki(home.pki)))
    return file
