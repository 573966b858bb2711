"""The certificates and kubeconfigs of a host that joined a cluster. Importing this loads cryptography: 10 MB."""

import datetime
import logging
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import certificates, credentials, keyfiles, kubeconfig
from minik8s.cluster.machines import csr, tokens
from minik8s.cluster.planning.joined import local_view, plan
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import clocksteps
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.util import wait
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text
from minik8s.util.host import statefile

log = logging.getLogger("keeper")

_RENEW_PERIOD = 3600.0
_RENEW_CHECKS_PER_LIFETIME = 12
_RENEW_RETRY = Backoff(5.0, cap=_RENEW_PERIOD)


def ensure_certificates(spec: Spec, home: Home) -> list[str]:
    """Issue or renew a joined control plane's certificates with its copy of the CA keys. Return the names of the new
    ones.
    """
    pki = certificates.Pki(home.pki, validity=spec.validity)
    for name in ("ca", "etcd/ca", "front-proxy-ca"):
        pki.authority(name, name)
    for request in plan(spec, home).certificates:
        pki.ensure(request)
    return pki.made


async def renew(spec: Spec, home: Home, now: datetime.datetime) -> list[str]:
    """Replace the certificates that expire soon, are damaged, or lack an address of ``spec``. Return their names."""
    if spec.role.runs_control_plane:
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
    trusted = keyfiles.read_certificate(home.pki / "ca.crt")
    if trusted is None or not certificates.is_authority_due(trusted):
        return True
    async with Client(Config.load(str(home.own_kubeconfig)), user_agent="minik8s-keeper") as client:
        config_map = await client.resource("v1", "configmaps").get(tokens.NETWORK, "kube-system")
    try:
        offered = x509.load_pem_x509_certificate(config_map["data"].get("ca", "").encode())
    except ValueError:  # stored by <= 0.3.0 without a CA, until a control plane has started
        return False
    if not certificates.is_renewal_of(offered, trusted):
        return False
    statefile.write(home.pki / "ca.crt", offered.public_bytes(Encoding.PEM), mode=0o644)
    write_kubeconfigs(spec, home)
    credentials.mark_processes_outdated(home)
    return True


def repair_credentials(spec: Spec, home: Home) -> None:
    """Write a worker's kubeconfigs again from its certificates. Raises ClusterError for damage that needs the user.

    A joined host must never make a CA of its own. The host agent requests a worker's damaged certificates again.
    """
    has_keys = spec.role.runs_control_plane
    authorities = keyfiles.AUTHORITIES if has_keys else ("ca",)
    keys = [home.pki / f"{name}.key" for name in (*authorities, "sa")] if has_keys else []
    trusted = [home.pki / f"{name}.crt" for name in authorities]
    damaged = [file for file in keys if keyfiles.read_key(file) is None]
    damaged += [file for file in trusted if keyfiles.read_certificate(file) is None]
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
    pki = certificates.Pki(home.pki)
    identities = plan(spec, home).identities
    for identity in identities:
        access = kubeconfig.Access(spec.name, identity.server, identity.user, identity.certificate)
        kubeconfig.save(home.kubeconfigs / identity.file, kubeconfig.render(access, pki))
    if spec.role.runs_control_plane:
        admin = kubeconfig.Access(spec.name, local_view(spec).client_url, "admin", "admin")
    else:
        kubelet = identities[0]
        admin = kubeconfig.Access(spec.name, kubelet.server, kubelet.user, kubelet.certificate)
    kubeconfig.renew(home, kubeconfig.render(admin, pki))


async def keep_renewed(home: Home) -> None:
    """Check a worker's certificates at intervals, after each step of the clock, and soon after a failure."""
    steps = clocksteps.StepDetector()
    delays = _RENEW_RETRY.delays()
    while True:
        pause = min(_RENEW_PERIOD, Spec.load(home).validity / _RENEW_CHECKS_PER_LIFETIME)
        try:
            if names := await renew(Spec.load(home), home, datetime.datetime.now(datetime.UTC)):
                log.info("renewed %s", ", ".join(names))  # components reload them on their next connection
            is_current = await adopt_renewed_authority(Spec.load(home), home)
        except (ClusterError, ApiError, TransportError) as error:
            log.error("certificates are not renewed: %s", error_text(error))
            is_current = False
        if is_current:
            delays = _RENEW_RETRY.delays()
        delay = pause if is_current else min(pause, next(delays))
        await wait.until_async(steps.has_stepped, delay, clocksteps.PERIOD)
