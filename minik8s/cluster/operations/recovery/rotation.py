"""``mk8s rotate-ca``: replaces every CA and the service-account key after a leak.

Old and new keys are never trusted together, and nothing that the old ones authenticate may fetch the new ones. So the
cluster stops, and its other machines join again. No phase has an undo, since that would bring the leaked keys back.
"""

import asyncio
import shutil
import tempfile
from base64 import b64decode
from functools import partial
from pathlib import Path

import jwt

from minik8s.apimachinery import meta
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import keyfiles
from minik8s.cluster.deadline import STALL_TIMEOUT
from minik8s.cluster.host.networking import ports
from minik8s.cluster.machines import adoption, controlplanes, store, storepeers
from minik8s.cluster.operations.lifecycle import down, restarting, restored
from minik8s.cluster.operations.phases import verify
from minik8s.cluster.operations.rewrites import keyobjects
from minik8s.cluster.operations.store import datadirs, rejoin, storevalues
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.planning import apibalancer, machine
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.interface import Diagnosis, Handle
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import failure
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Worker
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.util import wait
from minik8s.util.host import trees

_RETRY_INTERVAL = 1.0
_COMMAND = "mk8s rotate-ca"
_STOP = "stop the cluster and its pods"
_START = "start the cluster, with new certificates"


def rotate(home: Home, progress: Progress, *, dry_run: bool = False) -> list[str]:
    """Give a cluster new keys and start it. Return the nodes whose machines must join again. Raises ClusterError."""
    with failure.exclusively(home, progress.note):
        journal = Journal(home, "rotate-ca", provider_of(home).outliving(_COMMAND))
        others: list[str] = []
        try:
            runner.run(_phases(journal, progress, others), journal, progress, dry_run=dry_run)
        except ClusterError as error:
            if others:
                raise ClusterError(f"{error}\nthese machines have yet to join again: {', '.join(others)}") from None
            raise
        return others


def _phases(journal: Journal, progress: Progress, others: list[str]) -> list[Phase]:
    """Choose the phases for this cluster. They add the machines that must join again to ``others``."""
    home = journal.home
    provider = provider_of(home)
    spec = provider.spec
    if isinstance(spec.role, Worker):
        raise ClusterError("this machine is a worker: run this command on a control plane")
    if not provider.data.is_beside_data:
        provider.require_restartable(_COMMAND)
        restart = [
            Phase("stop", _STOP, partial(_stop_containers, provider, progress)),
            Phase("keys", "replace the keys, and what derives from them", partial(_replace_beside_data, provider)),
            Phase("start", _START, provider.start_containers),
        ]
    elif placement.mounted_volumes(home):  # within the phase "keys" above
        distribute = Phase("distribute", "hand the keys to the containers", provider.distribute_credentials)
        return [*_key_phases(home, spec, progress), distribute]
    else:
        restart = [
            Phase("stop", _STOP, partial(restarting.stop, home, progress)),
            *_key_phases(home, spec, progress),
            Phase("start", _START, partial(restarting.start, home, progress)),
        ]
    if spec.role.store_address or storepeers.load(home).others:
        restart.insert(0, _parting_phase(provider))
    resumes_without_up = not (provider.data.is_beside_data or provider.is_running())
    return [
        *restart,
        Phase("tokens", "have the remaining tokens signed again", lambda: asyncio.run(_reissue_tokens(home))),
        Phase(
            "machines",
            "list the machines that must join again",
            lambda: others.extend(asyncio.run(_other_machines(home, spec))),
            undo=Undo.NOT_JOURNALLED,
        ),
        verify.workloads(journal, progress, warns=not (provider.data.is_beside_data or resumes_without_up)),
        verify.traffic(journal, progress),
        *([restored.verify_pending(home, progress)] if resumes_without_up else []),
    ]


def _key_phases(home: Home, spec: Spec, progress: Progress) -> list[Phase]:
    """Return the phases for a stopped cluster. No join token is left by the time that there is a new key."""
    read, write = storevalues.access(home, spec)

    def require_store() -> None:
        datadirs.finish_rebuild(home)
        read()

    def revoke() -> None:
        write(dict.fromkeys(keyobjects.join_credentials(read())))

    def derive() -> None:
        if copy := write(keyobjects.DerivedObjects(read(), spec, home).changes()):
            trees.remove(copy.parent)  # the one from the revocation has the same, and more

    return [
        Phase("revoke", "delete the join tokens and CertificateSigningRequests", revoke, check=require_store),
        Phase("keys", "replace the three CAs and the service-account key", partial(_replace_keys, home, progress)),
        Phase("derive", "write the new CAs and tokens into ConfigMaps and Secrets", derive),
    ]


def _replace_keys(home: Home, progress: Progress) -> None:
    with tempfile.TemporaryDirectory(prefix=".store.", dir=home.path) as scratch:
        aside = datadirs.put_aside(shutil.copytree(home.pki, Path(scratch, "pki")), home.path / "replaced")
    rejoin.replace_keys(home, (*keyfiles.AUTHORITIES, "sa"))
    apibalancer.servers_file(home).unlink(missing_ok=True)
    progress.done(f"replaced the three CAs and the service-account key; the old ones are kept in {aside}")


# -- with the data in volumes --


def _stop_containers(provider: Handle, progress: Progress) -> None:
    ports.hold(provider.spec.ports.values())
    down.down(provider.home.name, progress)


def _replace_beside_data(provider: Diagnosis) -> None:
    if provider.data.run_beside_data(["rotate-ca", f"--name={provider.home.name}"]):
        raise ClusterError("the cluster is stopped, and may still have its old keys")


# -- on several machines --


def _parting_phase(provider: Handle) -> Phase:
    """Remove the other control planes, which would go on as a cluster with the old keys. Their Nodes stay."""
    home = provider.home
    spec = provider.spec

    def must_part() -> bool:
        has_peers = bool(storepeers.load(home).others)
        if has_peers and not provider.is_running():
            raise ClusterError(f"a cluster with several control planes must run for this: {provider.start_command}")
        return (has_peers or not spec.store.members) and provider.is_running()

    async def check() -> None:
        if spec.role.store_address:
            await storepeers.refresh(home, spec)
        if must_part():
            async with verify.admin_client(home) as client:
                await _other_control_planes(client, home, spec)

    def part() -> None:
        if must_part():
            asyncio.run(_part_from_control_planes(home, spec))

    return Phase("control-planes", "remove the other control planes", part, check=lambda: asyncio.run(check()))


async def _other_control_planes(client: Client, home: Home, spec: Spec) -> list[str]:
    """Return their names. Raises ClusterError if one of them could not join again."""
    try:
        async with asyncio.timeout(STALL_TIMEOUT):
            await client.wait_ready()
        others = [plane for plane in await controlplanes.listed(client) if plane.name != machine.name(spec)]
    except ApiError, TransportError, TimeoutError:
        raise ClusterError(f"the API server does not answer; see: mk8s status --name {home.name}") from None
    if origin := next((plane for plane in others if plane.bridged), None):
        raise ClusterError(
            f"run this on {origin.address}, which created the cluster and could not join it again; if that "
            f"machine is lost: mk8s node remove {origin.name}"
        )
    return [plane.name for plane in others]


async def _part_from_control_planes(home: Home, spec: Spec) -> None:
    async with verify.admin_client(home) as client:
        for name in await _other_control_planes(client, home, spec):
            await controlplanes.forget(client, name)
    if not spec.store.members:
        return
    live = await storepeers.with_quorum(home, machine.store_urls(spec))
    if live is None:
        raise ClusterError(f"the store has no quorum: {storepeers.reset_advice(home)}")
    record = storepeers.record_of(live, machine.members(spec))
    answering = {view.member for view in await storepeers.views(home, record.others)}
    members = [member["ID"] for member in live.members if member["ID"] not in record.own.values()]
    for member in sorted(members, key=answering.__contains__):  # the silent ones first, to keep the quorum
        await store.expel(home, live.url, member)
    storepeers.save(home, storepeers.Record())


async def _other_machines(home: Home, spec: Spec) -> list[str]:
    async with verify.admin_client(home) as client:
        return [report.machine for report in await adoption.listed(client) if report.machine != machine.name(spec)]


# -- tokens that could not be read in the store --


async def _reissue_tokens(home: Home) -> None:
    """Have the token controller sign again what the new key has not signed. A webhook may need a while to return."""
    problem = ""
    async with verify.admin_client(home) as client:
        async for _ in wait.AsyncAttempts(STALL_TIMEOUT, _RETRY_INTERVAL):
            try:
                return await _clear_old_tokens(client)
            except (ApiError, TransportError) as error:
                problem = str(error)
    raise ClusterError(f"cannot have the tokens in Secrets signed again: {problem}")


async def _clear_old_tokens(client: Client) -> None:
    secrets = client.resource("v1", "secrets")
    listed = (await secrets.list(field_selector=f"type={keyobjects.TOKEN_TYPE}"))["items"]
    if not listed:
        return
    key_ids = {key["kid"] for key in (await client.json("GET", "/openid/v1/jwks"))["keys"]}
    for secret in listed:
        token = (secret.get("data") or {}).get("token")
        if token and not secret.get("immutable") and _key_id(token) not in key_ids:
            await secrets.patch(meta.name(secret), {"data": {"token": None}}, meta.namespace(secret))


def _key_id(encoded_token: str) -> str:
    try:
        return str(jwt.get_unverified_header(b64decode(encoded_token)).get("kid"))
    except jwt.InvalidTokenError:
        return ""
