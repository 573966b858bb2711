"""``mk8s federation join`` and ``unjoin``. Upstream: the same commands of ``karmadactl``."""

import base64
import contextlib
import os
import re
import shlex
import sys
import time

from minik8s.apimachinery import meta, names
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.federation import access, adopt, bindings, install, local
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError, print_error
from minik8s.cli.util.session import Session, concurrent, one_name
from minik8s.cli.util.terminal import escaped
from minik8s.cluster.state.home import Home, clusters
from minik8s.kubeclient.config.kubeconfig import Config, NoKubeconfig
from minik8s.kubeclient.federation import (
    API_VERSION,
    FINALIZER,
    FORCE_UNJOIN,
    HUB_LABEL,
    NAMESPACE,
    account_name,
    cluster_id,
    members,
)
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util import wait
from minik8s.util.errors import error_text


class FederationJoinOptions(GlobalOptions):
    adopt: str = flags.string("ID of a hub that is gone: take over its copies in the member, and remove its account")
    cluster_context: str = flags.string("the member's context in its kubeconfig (default: the current one)")
    cluster_kubeconfig: str = flags.string("kubeconfig with an administrator of the member; it is not stored")
    timeout: float = flags.duration("how long to wait for the member to be Ready (0: no limit)", default="60s")


@declare(
    "federation join",
    FederationJoinOptions,
    usage="NAME",
    examples="""
    mk8s up && mk8s up --name east && mk8s federation join east
    mk8s federation join prod --cluster-kubeconfig ~/.kube/config --cluster-context prod
    mk8s federation join east --cluster-name hub     # if the hub is not the cluster 'default'
    """,
)
async def join(session: Session, options: FederationJoinOptions) -> int:
    """Register a member with the hub, or refresh its address and token, and wait until it is Ready."""
    return await _join(session, options)


@concurrent  # for the member's discovery
async def _join(session: Session, options: FederationJoinOptions) -> int:
    name = one_name(options)
    hub = session.client
    if problems := names.dns1123_label(name):
        raise CliError(f"{name!r} cannot name a member: {problems[0]}")
    config = _member_config(name, options)
    hub_id = await cluster_id(hub)
    async with Client(config, user_agent="mk8s", timeout=15.0) as member:
        with _MemberErrors(name, config):
            member_id = await cluster_id(member)
        current_members = await members(hub)
        _check_identity(name, member_id, hub_id, current_members)
        with _MemberErrors(name, config):
            others = await adopt.other_hubs(member, hub_id)
            former = await _former_hub(member, options.adopt, hub_id, others)

        await install.install(hub, _deadline(options.timeout))
        try:
            with _MemberErrors(name, config):
                await access.grant(member, hub_id)
                token = await access.token(member, hub_id)
                if former:
                    count = await adopt.adopt(member, former, hub_id)
                    print(f"adopted {count} copies of the hub {former} in {name}, and removed its account", flush=True)
            await _register(hub, name, member_id, config, token)
        except BaseException:  # Ctrl-C too
            if name not in current_members:
                await _roll_back(hub, member, name, hub_id)
            raise

    home = install.local_home(session.config)
    if home and install.start_addon(home):
        print(f"cluster {home.name} is now a hub: started its federation add-on", flush=True)
    if home:
        await local.remember_members(home, hub)
    for other in others:
        if other != former:
            advice = f"if that is gone, 'mk8s federation join {name} --adopt {other}' takes its copies and removes it"
            print_error(escaped(f"Warning: {name} also has the cluster-admin account of the hub {other}; {advice}"))

    if home is None and not await _addon_has_run(hub):
        print(f"cluster/{name} registered. The hub is not a local cluster, so start the add-on yourself:")
        print(f"  {_addon_command(session)}")
        return 0
    await _await_ready(session, name, home, _deadline(options.timeout))
    print(f"cluster/{name} {'is already a member' if name in current_members else 'joined'}")
    return 0


async def _former_hub(member: Client, hub_argument: str, hub_id: str, others: list[str]) -> str:
    """Check the value of ``--adopt`` against the member, and return it as a short ID."""
    if not hub_argument:
        return ""
    former = hub_argument[:8]
    known = f"other hubs with an account in the member: {escaped(', '.join(others)) or 'none'}"
    if not re.fullmatch("[0-9a-f]{8}[-0-9a-f]*", hub_argument):
        raise CliError(f"--adopt takes the ID of a hub, of which 8 digits are enough, not {hub_argument!r} ({known})")
    if hub_id.startswith(former):
        raise CliError(f"{former} is this hub ({known})")
    if former not in others and not await adopt.copies_of(member, former):
        raise CliError(f"the member has neither an account nor a copy of the hub {former} ({known})")
    return former


def _deadline(timeout: float) -> float:
    return time.monotonic() + (timeout or float("inf"))


def _member_config(name: str, options: FederationJoinOptions) -> Config:
    """Load the user's own configuration for the member: from the flags, else that of the local cluster ``name``."""
    if options.cluster_kubeconfig or options.cluster_context:
        path = os.path.expanduser(options.cluster_kubeconfig)
        try:
            config = Config.load(path or None, options.cluster_context or None)
        except NoKubeconfig:
            path = path or os.environ.get("KUBECONFIG") or "~/.kube/config"
            raise CliError(f"{path} does not exist: name the member's kubeconfig with --cluster-kubeconfig") from None
    else:
        local = {home.name: home for home in clusters()}
        if name not in local:
            raise CliError(
                f"there is no local cluster {name!r} (there is: {', '.join(local) or 'none'}); start it with "
                f"'mk8s up --name {name}', or name another Kubernetes with --cluster-kubeconfig and --cluster-context"
            )
        config = Config.load(str(local[name].own_kubeconfig))
    if not config.server.startswith("https://"):
        raise CliError(
            f"the member's server {config.server} is not HTTPS, so the hub's token would travel in the clear"
        )
    return config


class _MemberErrors:
    """A context manager that attributes API and connection errors to the member, instead of the hub."""

    def __init__(self, name: str, config: Config) -> None:
        self._member = f"member {name} at {config.server}"

    def __enter__(self) -> None:
        pass

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if isinstance(error, TransportError):
            raise CliError(f"{self._member} cannot be reached: {error_text(error)} (is it up?)") from None
        if isinstance(error, ApiError):
            hint = "; joining needs an administrator's credentials there" if error.code in (401, 403) else ""
            raise CliError(f"{self._member}: {escaped(error.message)}{hint}") from None


def _check_identity(name: str, member_id: str, hub_id: str, known: dict[str, Object]) -> None:
    """Raise CliError unless this cluster may join under this name, or already has."""
    if member_id == hub_id:
        raise CliError(
            f"{name} is the hub, which cannot be its own member: a template and its copy would be one object. "
            "Choose another hub with --cluster-name or --kubeconfig"
        )
    for other, cluster in known.items():
        if other != name and cluster["spec"]["id"] == member_id:
            raise CliError(f"this cluster is already the member {other}")
    if name in known and known[name]["spec"]["id"] != member_id:
        raise CliError(
            f"another cluster is the member {name}; choose another name, or first run "
            f"'mk8s federation unjoin {name}' (with --force if that cluster is gone)"
        )
    if name in known and meta.is_deleting(known[name]):
        raise CliError(f"{name} is being unjoined; finish that with 'mk8s federation unjoin {name}'")


async def _register(hub: Client, name: str, member_id: str, config: Config, token: bytes) -> None:
    """Store a member's Secret and Cluster. The Secret comes first, so that the first probe finds it."""
    values = {"token": token, "caBundle": config.ca, "proxyURL": config.proxy_url.encode()}
    data = {key: base64.b64encode(value).decode() for key, value in values.items() if value}
    secret = install.named("v1", "Secret", name, NAMESPACE, data=data)
    await install.apply(hub, "secrets", secret)
    spec: Object = {"id": member_id, "apiEndpoint": config.server, "secretRef": {"name": name}}
    optional = {"tlsServerName": config.tls_server_name, "insecureSkipTLSVerification": config.insecure_skip_tls_verify}
    cluster = install.named(API_VERSION, "Cluster", name, spec=spec | {k: v for k, v in optional.items() if v})
    cluster["metadata"]["finalizers"] = [FINALIZER]
    uid = meta.uid(await install.apply(hub, "clusters", cluster))
    secret["metadata"]["ownerReferences"] = [{"apiVersion": API_VERSION, "kind": "Cluster", "name": name, "uid": uid}]
    await install.apply(hub, "secrets", secret)


async def _roll_back(hub: Client, member: Client, name: str, hub_id: str) -> None:
    """Remove what a failed first join created, unless it got as far as the Cluster, which ``unjoin`` removes."""
    with contextlib.suppress(ApiError, TransportError):
        if name in await members(hub):
            return
        await hub.resource("v1", "secrets").delete(name, NAMESPACE)
    await access.revoke(member, hub_id)


async def _addon_has_run(hub: Client) -> bool:
    return any(meta.get_condition(cluster, "Ready") for cluster in (await members(hub)).values())


def _addon_command(session: Session) -> str:
    kubeconfig = [f"--kubeconfig={session.options.kubeconfig}"] if session.options.kubeconfig else []
    context = [f"--context={session.options.context}"] if session.options.context else []
    return shlex.join([sys.executable, "-m", "minik8s.addons.federation", *kubeconfig, *context])


def _addon_hint(session: Session, home: Home | None) -> str:
    return f"see {home.log('federation')}" if home else f"start it with: {_addon_command(session)}"


async def _await_ready(session: Session, name: str, home: Home | None, deadline: float) -> None:
    """Wait until the add-on reports the member as Ready. Raises CliError at the monotonic ``deadline``."""
    began = time.monotonic()
    is_announced = False
    async for _ in wait.AsyncAttempts(deadline - began, 0.1, session.client.sleep):
        cluster = await session.client.resource(API_VERSION, "clusters").get(name)
        ready = meta.get_condition(cluster, "Ready") or {}
        if ready.get("observedGeneration") != cluster["metadata"]["generation"]:
            reason = f"the add-on has not probed it; {_addon_hint(session, home)}"
        elif ready["status"] == "True":
            return
        else:
            reason = escaped(ready["message"])
        if not is_announced and time.monotonic() > began + 5:
            is_announced = True
            print_error(f"waiting for cluster/{name}: {reason}")
    raise CliError(f"cluster/{name} is registered, but not Ready: {reason}")


class FederationUnjoinOptions(GlobalOptions):
    force: bool = flags.boolean("remove the member even if that stops workloads, or it cannot be cleaned up")
    timeout: float = flags.duration("how long to wait for the move and the clean-up (0: no limit)", default="60s")


@declare("federation unjoin", FederationUnjoinOptions, usage="NAME")
async def unjoin(session: Session, options: FederationUnjoinOptions) -> int:
    """Remove a member. Wait until the add-on has moved its workloads, and deleted its copies and the hub's access."""
    name = one_name(options)
    hub = session.client
    known = await members(hub)
    api = hub.resource(API_VERSION, "clusters")
    if name not in known:
        raise CliError(f"{name!r} is not a member (members: {', '.join(known) or 'none'})")
    cluster = known[name]
    force = _force_command(name)
    reachable = meta.condition_is_true(cluster, "Ready")
    if not reachable and not options.force:
        reason = escaped((meta.get_condition(cluster, "Ready") or {}).get("message", "it was never probed"))
        raise CliError(
            f"{name} is not Ready ({reason}), so its copies cannot be deleted; bring it back, or run {force}"
        )
    await _check_stranded(hub, name, known, force=options.force)

    if options.force:
        await api.patch(name, {"metadata": {"uid": meta.uid(cluster), "annotations": {FORCE_UNJOIN: "true"}}})
    try:
        await api.delete(name, uid=meta.uid(cluster))
    except ApiError as error:
        if not error.not_found:  # it was being unjoined already, and the annotation has completed that
            raise
    timeout = min(options.timeout or 10, 10) if options.force else options.timeout
    if not (reachable and await _await_gone(hub, name, _deadline(timeout))):
        if not options.force:
            raise CliError(f"{name} {await _reason_for_delay(session, name)}; to give that up, run {force}")
        await _abandon(hub, cluster)

    try:
        await hub.resource("v1", "secrets").delete(cluster["spec"]["secretRef"]["name"], NAMESPACE)
    except ApiError as error:
        if not error.not_found:  # the garbage collector may be faster
            raise
    if home := install.local_home(session.config):
        await local.remember_members(home, hub)
    print(f"cluster/{name} unjoined")
    return 0


def _force_command(name: str) -> str:
    return f"'mk8s federation unjoin {name} --force'"


async def _check_stranded(hub: Client, name: str, known: dict[str, Object], *, force: bool) -> None:
    """Raise CliError if a member runs workloads that cannot leave it. With ``force``, only warn."""
    listed = (await hub.resource(API_VERSION, "resourcebindings").list())["items"]
    stranded = "".join(f"\n  {escaped(line)}" for line in bindings.stranded(name, listed, known))
    if stranded and not force:
        raise CliError(
            f"{name} runs workloads that cannot move by themselves:{stranded}\n"
            f"Let their policies select other members and exclude {name}, and move those with volumes by "
            f"'mk8s federation rebalance TYPE/NAME'. Or run {_force_command(name)}, which stops them and keeps their "
            "claims"
        )
    if stranded:
        print_error(f"Warning: these will not run until {name} is joined again, or they are moved:{stranded}")


async def _reason_for_delay(session: Session, name: str) -> str:
    """Say why a member that is being unjoined is still there."""
    if drained := meta.get_condition((await members(session.client)).get(name, {}), "Drained"):
        return f"is unjoined once its workloads are ready in other members, but {escaped(drained['message'])}"
    return f"is still being cleaned up by the add-on ({_addon_hint(session, install.local_home(session.config))})"


async def _await_gone(hub: Client, name: str, deadline: float) -> bool:
    async for _ in wait.AsyncAttempts(deadline - time.monotonic(), 0.1, hub.sleep):
        if name not in await members(hub):
            return True
    return False


async def _abandon(hub: Client, cluster: Object) -> None:
    """Remove a Cluster without cleaning the member up, and print how to do that by hand."""
    finalizers = [finalizer for finalizer in meta.finalizers(cluster) if finalizer != FINALIZER]
    try:
        await hub.resource(API_VERSION, "clusters").patch(meta.name(cluster), {"metadata": {"finalizers": finalizers}})
    except ApiError as error:
        if not error.not_found:
            raise
    hub_id = await cluster_id(hub)
    kinds = [
        f"{kind['resource']}.{kind['apiVersion'].rpartition('/')[0]}".rstrip(".")
        for kind in (cluster.get("status") or {}).get("propagatedKinds", ())
        if kind["kind"] != "PersistentVolumeClaim"
    ]
    print_error(f"Warning: {meta.name(cluster)} was not cleaned up. If it still exists, run there:")
    if "statefulsets.apps" in kinds:
        print_error("  (this also deletes the claims of a StatefulSet that has whenDeleted: Delete)")
    if kinds:
        print_error(escaped(f"  mk8s delete {shlex.quote(','.join(kinds))} -A -l {HUB_LABEL}={hub_id}"))
    print_error(f"  mk8s delete clusterrolebinding {account_name(hub_id)}")
