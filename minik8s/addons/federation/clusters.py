"""The cluster controller: probes each member, keeps its Ready condition, and cleans it up when it is unjoined.

Upstream: Karmada's cluster and cluster status controllers.
"""

import asyncio
import base64
import contextlib
import copy
import logging
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.addons.federation.copies import is_copy
from minik8s.addons.federation.hub import Hub, Tasks
from minik8s.addons.federation.kinds import SCALABLE, Kind, is_finished
from minik8s.addons.federation.member import Member
from minik8s.addons.federation.options import Options
from minik8s.addons.federation.removal import delete_copy
from minik8s.addons.federation.status import condition
from minik8s.addons.federation.volumes import has_volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, Config, ConfigError, ResourceClient, TransportError
from minik8s.kubeclient.config.kubeconfigfile import merged
from minik8s.kubeclient.federation import (
    FINALIZER,
    FORCE_UNJOIN,
    HUB_LABEL,
    NAMESPACE,
    account_name,
    cluster_id,
    may_run_pods,
    member_config,
)
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

_PROBE_TIMEOUT = 5.0
_MIN_PAUSE = 0.05
#: The most workloads that a condition's message names.
_MAX_LISTED = 10


@dataclass
class Streak:
    """Debounces a member's probes: its readiness changes only after they have disagreed with it for long enough."""

    failure_threshold: float
    success_threshold: float
    _since: float | None = None

    def settles(self, ready: bool | None, healthy: bool, now: float) -> bool:
        """Record a probe that began at ``now``, and return whether the Ready condition should show its result.

        ``ready`` is the present condition, or None for a new member.
        """
        since = now if self._since is None else self._since
        threshold = self.success_threshold if healthy else self.failure_threshold
        settled = ready is None or ready == healthy or now - since >= threshold
        self._since = None if settled else since
        return settled


class ClusterController:
    """Runs a monitor for each Cluster. ``members`` holds a connection to each one whose Ready condition is true."""

    def __init__(self, hub: Hub, options: Options) -> None:
        self.members: dict[str, Member] = {}
        self._hub = hub
        self._options = options
        self._tasks = Tasks()
        self._monitors: dict[str, asyncio.Task[None]] = {}
        self._closing: dict[str, asyncio.Task[None]] = {}
        #: The UIDs of the Clusters that are being unjoined and have no workload left, or whose workloads are given up.
        self._drained: set[str] = set()
        hub.clusters.on(self._added, self._updated, self._deleted)
        hub.credentials.on_any(self._credentials_changed)

    async def run(self) -> None:
        """Wait until cancelled, then close all connections."""
        try:
            await asyncio.Event().wait()
        finally:
            await self._tasks.stop()
            await asyncio.gather(*(member.close() for member in self.members.values()))

    def _added(self, cluster: Object) -> None:
        self._monitors[meta.name(cluster)] = self._tasks.start(self._monitor(meta.name(cluster)))
        self._connect(meta.name(cluster))
        self._hub.enqueue_bindings()

    def _updated(self, old: Object, new: Object) -> None:
        self._connect(meta.name(new))
        if _scheduling_inputs(old) != _scheduling_inputs(new):
            self._hub.enqueue_bindings()

    def _deleted(self, cluster: Object) -> None:
        self._monitors.pop(meta.name(cluster)).cancel()
        self._drained.discard(meta.uid(cluster))
        self._connect(meta.name(cluster))
        self._hub.enqueue_bindings()

    def _credentials_changed(self, _: Object) -> None:
        for name in self._hub.clusters.keys():  # noqa: SIM118 (not a dict)
            self._connect(name)

    def _config(self, cluster: Object) -> Config:
        key = f"{NAMESPACE}/{cluster['spec']['secretRef']['name']}"
        secret = self._hub.credentials.get(key)
        if secret is None:
            raise ConfigError(f"Secret {key} does not exist")
        return member_config(cluster, secret)

    def _connect(self, name: str) -> None:
        """Open, replace or close the connection to a member, according to its cached Cluster.

        This runs in the informer's handler, so that scheduling never sees a Ready condition and a connection that
        disagree.
        """
        cluster = self._hub.clusters.get(name)
        old = self.members.get(name)
        config = None
        if cluster and meta.condition_is_true(cluster, "Ready") and meta.uid(cluster) not in self._drained:
            with contextlib.suppress(ConfigError):  # the monitor reports it
                config = self._config(cluster)
        if config == (old and old.config):
            return
        if old:
            self._closing[name] = self._tasks.start(self.members.pop(name).close())
        if cluster and config:
            with contextlib.suppress(ConfigError, ValueError):
                self.members[name] = Member(self._hub, cluster, config)
        self._hub.enqueue_bindings()

    async def _monitor(self, name: str) -> None:
        """Check a member periodically, until its Cluster is deleted."""
        streak = Streak(self._options.cluster_failure_threshold, self._options.cluster_success_threshold)
        connection = _Connection()
        try:
            while cluster := self._hub.clusters.get(name):
                began = current_world().monotonic()
                try:
                    await self._check(cluster, connection, streak, began)
                except (ApiError, TransportError, ConfigError, TimeoutError) as error:
                    log.info("cluster %s: %s", name, error_text(error))
                except Exception:
                    log.exception("cluster %s: check failed", name)
                next_check = began + self._options.cluster_status_update_frequency
                await asyncio.sleep(max(_MIN_PAUSE, next_check - current_world().monotonic()))
        finally:
            await connection.close()

    async def _check(self, cluster: Object, connection: _Connection, streak: Streak, now: float) -> None:
        """Probe a member once. Unjoin it if that is due, follow it to a new port, and update its status."""
        name = meta.name(cluster)
        if not meta.is_deleting(cluster) and not meta.has_finalizer(cluster, FINALIZER):
            await self._set_finalizers(cluster, [*meta.finalizers(cluster), FINALIZER])
        ready, version = await self._probe(cluster, connection)
        healthy = ready["status"] == "True"

        remaining = []
        if meta.is_deleting(cluster) and healthy and meta.has_finalizer(cluster, FINALIZER):
            client = await connection.to(self._config(cluster))
            if FORCE_UNJOIN not in meta.annotations(cluster):
                remaining = [_describe(obj) for _, obj in await self._copies(cluster, client) if _is_running(obj)]
            if not remaining:
                await self._unjoin(cluster, client)
                return

        if ready["reason"] == "ClusterNotReachable":
            endpoint = _new_endpoint(self._config(cluster), self._options.local_clusters_dir)
            if endpoint:
                log.info("cluster %s: moved to %s", name, endpoint)
                await self._hub.clusters.resource.patch(name, {"spec": {"apiEndpoint": endpoint}})

        previous = meta.get_condition(cluster, "Ready")
        was_healthy = previous["status"] == "True" if previous else None
        if not streak.settles(was_healthy, healthy, now):
            return
        await self._write_status(cluster, ready, version, remaining)
        if was_healthy != healthy:
            log.info("cluster %s: %s: %s", name, ready["reason"], ready["message"])
            self._hub.events.event(cluster, "Normal" if healthy else "Warning", ready["reason"], ready["message"])

    async def _write_status(self, cluster: Object, ready: Object, version: str, remaining: list[str]) -> None:
        """Patch a Cluster's status if it changes. ``remaining`` names the workloads that hold up its unjoining."""
        before = cluster.get("status") or {}
        status = {"conditions": copy.deepcopy(before.get("conditions", []))}
        changed = meta.set_condition(status, {**ready, "observedGeneration": cluster["metadata"]["generation"]})
        if remaining:
            ellipsis = ", ..." if len(remaining) > _MAX_LISTED else ""
            message = f"it still runs {', '.join(remaining[:_MAX_LISTED])}{ellipsis}"
            changed |= meta.set_condition(status, condition("Drained", False, "WorkloadsRemain", message))
        if changed or version not in ("", before.get("kubernetesVersion")):
            patch = status | ({"kubernetesVersion": version} if version else {})
            await self._hub.clusters.resource.patch(meta.name(cluster), {"status": patch}, subresource="status")

    async def _probe(self, cluster: Object, connection: _Connection) -> tuple[Object, str]:
        """Return a member's Ready condition as of now, and its version if it answered."""
        rejoin = f"run 'mk8s federation join {meta.name(cluster)}' again"
        try:
            client = await connection.to(self._config(cluster))
            async with asyncio.timeout(_PROBE_TIMEOUT):
                await client.request("GET", "/readyz")
                member_id = await cluster_id(client)
                version = (await client.json("GET", "/version"))["gitVersion"]
        except ConfigError as error:
            return condition("Ready", False, "InvalidCredentials", f"{error}; {rejoin}"), ""
        except ApiError as error:
            if error.code in (401, 403):
                return condition("Ready", False, "InvalidCredentials", f"{error}; {rejoin}"), ""
            return condition("Ready", False, "ClusterNotReady", f"the API server answers with {error.code}"), ""
        except (TransportError, TimeoutError) as error:
            why = str(error) or f"no answer within {_PROBE_TIMEOUT:g} s"
            return condition("Ready", False, "ClusterNotReachable", why), ""
        except ValueError, KeyError, TypeError:
            return condition("Ready", False, "ClusterNotReady", "the endpoint is not a Kubernetes API server"), ""
        if why := self._identity_problem(cluster, member_id):
            return condition("Ready", False, "WrongCluster", why), version
        return condition("Ready", True, "ClusterReady", "the API server is ready"), version

    def _identity_problem(self, cluster: Object, member_id: str) -> str:
        """Return why the cluster that answered with ``member_id`` is not this member, or an empty string."""
        if member_id == self._hub.id:
            return "the hub cannot be its own member"
        if member_id != cluster["spec"]["id"]:
            return "another cluster answers at this address"
        duplicates = [other for other in self._hub.clusters.list() if other["spec"]["id"] == member_id]
        first = min(
            duplicates, key=lambda other: (other["metadata"]["creationTimestamp"], meta.name(other)), default=cluster
        )
        return f"this cluster is already the member {meta.name(first)}" if meta.uid(first) != meta.uid(cluster) else ""

    async def _copies(self, cluster: Object, client: Client) -> list[tuple[ResourceClient, Object]]:
        """List all copies in a member, each with the client of its kind."""
        copies = []
        for kind in (cluster.get("status") or {}).get("propagatedKinds", ()):
            api = client.resource(kind["apiVersion"], kind["resource"])
            try:
                items = (await api.list(label_selector=f"{HUB_LABEL}={self._hub.id}"))["items"]
            except ApiError as error:
                if error.not_found:
                    continue
                raise
            type_meta = {"apiVersion": kind["apiVersion"], "kind": kind["kind"]}
            copies += [(api, obj | type_meta) for obj in items if is_copy(obj, self._hub.id)]
        return copies

    async def _unjoin(self, cluster: Object, client: Client) -> None:
        """Delete the member's remaining copies, revoke the hub's access to it, and let the Cluster go."""
        self._drained.add(meta.uid(cluster))
        self._connect(meta.name(cluster))
        if closing := self._closing.pop(meta.name(cluster), None):
            await asyncio.wait([closing])  # so that no write follows the clean-up
        while not all([await delete_copy(api, item) for api, item in await self._copies(cluster, client)]):
            await asyncio.sleep(0.2)
        try:
            # It owns the ServiceAccount and its token, which the member's garbage collector then deletes.
            await client.resource("rbac.authorization.k8s.io/v1", "clusterrolebindings").delete(
                account_name(self._hub.id)
            )
        except ApiError as error:
            if not error.not_found:
                raise
        # Not guarded by a resourceVersion: with the access gone, there can be no second attempt.
        other_finalizers = [item for item in meta.finalizers(cluster) if item != FINALIZER]
        await self._hub.clusters.resource.patch(meta.name(cluster), {"metadata": {"finalizers": other_finalizers}})

    async def _set_finalizers(self, cluster: Object, finalizers: list[str]) -> None:
        metadata = {"finalizers": finalizers, "resourceVersion": cluster["metadata"]["resourceVersion"]}
        await self._hub.clusters.resource.patch(meta.name(cluster), {"metadata": metadata})


def _is_running(copy: Object) -> bool:
    """Return whether a copy must be moved before its member is unjoined: it has pods, or volumes to return to."""
    if not may_run_pods(*Kind.from_object(copy)) or meta.is_deleting(copy) or is_finished(copy):
        return False
    return Kind.from_object(copy) not in SCALABLE or copy["spec"].get("replicas") != 0 or has_volumes(copy)


def _describe(copy: Object) -> str:
    return f"{copy['kind']} {meta.key(copy)}"


def _scheduling_inputs(cluster: Object) -> tuple[object, ...]:
    return meta.labels(cluster), meta.condition_is_true(cluster, "Ready"), meta.is_deleting(cluster)


class _Connection:
    """A monitor's client, which is replaced when the member's address or credentials change."""

    def __init__(self) -> None:
        self._client: Client | None = None

    async def to(self, config: Config) -> Client:
        if self._client is None or self._client.config != config:
            await self.close()
            self._client = Client(config, user_agent="federation", timeout=10.0)
        return self._client

    async def close(self) -> None:
        client = self._client
        self._client = None
        if client:
            await client.close()


def _new_endpoint(member: Config, directory: str) -> str:
    """Return the member's URL according to ``directory/*/kubeconfig`` if only its port has changed, else "".

    That happens when the old one was taken. The member is recognized by its CA. Only the files' server entries are
    read, never their credentials.
    """
    if not directory or not member.ca:
        return ""
    servers = set()
    for file in Path(directory).glob("*/kubeconfig"):
        with contextlib.suppress(ConfigError, OSError, ValueError):
            for entry in merged([str(file)])["clusters"]:
                cluster = entry.get("cluster") or {}
                same_host = urlsplit(cluster.get("server") or "").hostname == urlsplit(member.server).hostname
                if same_host and base64.b64decode(cluster.get("certificate-authority-data") or "") == member.ca:
                    servers.add(cluster["server"])
    return "" if member.server in servers else min(servers, default="")
