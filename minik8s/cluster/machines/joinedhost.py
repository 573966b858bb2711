"""The credentials of a host that joined a cluster, and the clean-up of its network."""

import contextlib
import datetime
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials, remote_access
from minik8s.cluster.planning import machine
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.joined import is_control_plane, local_view, plan
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import API_BALANCER
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.util import wait
from minik8s.util.host import programs, statefile

NETWORK_CONFIG_MAP = "minik8s-network"


def ensure_certificates(spec: Spec, home: Home) -> list[str]:
    """Issue or renew a joined control plane's certificates with its copy of the CA keys. Return the names of the new
    ones.
    """
    from minik8s.cluster.certs.certificates import Pki

    pki = Pki(home.pki, validity=spec.validity)
    for name in ("ca", "etcd/ca", "front-proxy-ca"):
        pki.authority(name, name)
    for request in plan(spec, home).certificates:
        pki.ensure(request)
    return pki.made


async def renew_certificates(spec: Spec, home: Home, now: datetime.datetime) -> list[str]:
    """Replace the certificates that expire soon, are damaged, or lack an address of ``spec``. Return their names."""
    from minik8s.cluster.certs import credentials, keyfiles
    from minik8s.cluster.machines import csr

    if is_control_plane(spec):
        return credentials.write(spec, home, plan(spec, home))
    expiring = [
        request
        for request in plan(spec, home).certificates
        if csr.needs_renewal(home.pki / f"{request.name}.crt", now)
        or not keyfiles.is_pair(home.pki, request.name)
        or not csr.has_names(home.pki / f"{request.name}.crt", request)
    ]
    if expiring:
        async with Client(Config.load(str(home.own_kubeconfig)), user_agent="minik8s-keeper") as client:
            for request in expiring:
                await csr.request_certificate(client, request, home.pki, spec.validity)
        write_kubeconfigs(spec, home)
    return [request.name for request in expiring]


async def adopt_renewed_authority(spec: Spec, home: Home) -> bool:
    """Give a worker the cluster's CA if that was renewed with the same key. Return False while that is overdue."""
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding

    from minik8s.cluster.certs import certificates, keyfiles

    trusted = keyfiles.read_certificate(home.pki / "ca.crt")
    if trusted is None or not certificates.is_authority_due(trusted):
        return True
    async with Client(Config.load(str(home.own_kubeconfig)), user_agent="minik8s-keeper") as client:
        config_map = await client.resource("v1", "configmaps").get(NETWORK_CONFIG_MAP, "kube-system")
    try:
        offered = x509.load_pem_x509_certificate(config_map["data"].get("ca", "").encode())
    except ValueError:  # control planes of earlier releases publish none
        return False
    if not certificates.is_renewal_of(offered, trusted):
        return False
    statefile.write(home.pki / "ca.crt", offered.public_bytes(Encoding.PEM), mode=0o644)
    write_kubeconfigs(spec, home)
    credentials.mark_processes_outdated(home)
    return True


def write_credentials(spec: Spec, home: Home) -> None:
    """On any control plane, issue the certificates that ``spec`` needs, and write its kubeconfigs."""
    if machine.is_control_plane(spec):
        credentials.write(spec, home, full_plan(spec, home))
        remote_access.kubeconfig(home, spec)


def reload(spec: Spec, home: Home) -> None:
    """Save a running host's spec, issue the certificates that it needs, and restart the processes that it changes."""
    write_credentials(spec, home)
    spec.save(home)
    control.ask_once(home, {"do": "reload"})


def repair_credentials(spec: Spec, home: Home) -> None:
    """Write a worker's kubeconfigs again from its certificates. Raises ClusterError for damage that needs the user.

    A joined host must never make a CA of its own. The host agent requests a worker's damaged certificates again.
    """
    from minik8s.cluster.certs import keyfiles

    has_keys = is_control_plane(spec)
    authorities = keyfiles.AUTHORITIES if has_keys else ("ca",)
    keys = [home.pki / f"{name}.key" for name in (*authorities, "sa")] if has_keys else []
    certificates = [home.pki / f"{name}.crt" for name in authorities]
    damaged = [file for file in keys if keyfiles.read_key(file) is None]
    damaged += [file for file in certificates if keyfiles.read_certificate(file) is None]
    if damaged:
        raise ClusterError(
            f"{', '.join(map(str, damaged))}: missing or damaged. Copy the same from the pki folder of a control "
            f"plane, then run: mk8s up --name {home.name}"
        )
    if has_keys:
        return
    unusable = [
        request.name for request in plan(spec, home).certificates if not keyfiles.is_pair(home.pki, request.name)
    ]
    if not unusable:
        write_kubeconfigs(spec, home)
    elif not _is_readable(home.own_kubeconfig):
        raise ClusterError(
            f"{home.own_kubeconfig} and {home.pki / unusable[0]}.crt or its key are damaged, so this node cannot "
            f"authenticate. Save what you need from its volumes, run 'mk8s down --name {home.name} --leave', "
            "and join again"
        )


def _is_readable(kubeconfig: Path) -> bool:
    try:
        return bool(kubeconfigfile.read(str(kubeconfig)).get("users"))
    except kubeconfigfile.ConfigError:
        return False


def write_kubeconfigs(spec: Spec, home: Home) -> None:
    """Write a joined host's kubeconfigs. The user's has the node's identity, or on a control plane the admin's."""
    from minik8s.cluster.certs import kubeconfig
    from minik8s.cluster.certs.certificates import Pki

    pki = Pki(home.pki)
    identities = plan(spec, home).identities
    for identity in identities:
        access = kubeconfig.Access(spec.name, identity.server, identity.user, identity.certificate)
        kubeconfig.save(home.kubeconfigs / identity.file, kubeconfig.render(access, pki))
    if is_control_plane(spec):
        admin = kubeconfig.Access(spec.name, local_view(spec).client_url, "admin", "admin")
    else:
        kubelet = identities[0]
        admin = kubeconfig.Access(spec.name, kubelet.server, kubelet.user, kubelet.certificate)
    kubeconfig.renew(home, kubeconfig.render(admin, pki))


@contextlib.contextmanager
def api_reachable(spec: Spec, home: Home) -> Iterator[None]:
    """Run a stopped host's API load balancer during the block, since its kubeconfigs lead there."""
    if API_BALANCER not in spec.ports or _accepts(spec.port(API_BALANCER)):
        yield
        return
    [balancer] = [process for process in plan(spec, home).processes if process.name == API_BALANCER]
    command = [sys.executable, "-P", "-m", balancer.module, *balancer.flags]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL, env=control.environment()) as child:
        try:
            wait.until(lambda: child.poll() is not None or _accepts(spec.port(API_BALANCER)), None)
            yield
        finally:
            child.kill()


def _accepts(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def clean_up(spec: Spec, home: Home) -> list[str]:
    """Remove the rules, routes and links that the stopped processes left in the host's network. Return any errors."""
    from minik8s.cluster.machines import routing

    [proxy] = [process for process in plan(spec, home).processes if process.module == "minik8s.proxy"]
    command = [sys.executable, "-P", "-m", proxy.module, *proxy.flags, "--cleanup"]
    cleanup = programs.run(command, env=control.environment())
    problems = [f"the proxy's rules: {cleanup.errors}"] if cleanup.code else []
    try:
        routing.remove(spec, joined=True)
    except ClusterError as error:
        problems.append(str(error))
    return problems
