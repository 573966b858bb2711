"""Keeps the node's iptables rules in sync with NetworkPolicies, writing each change with one iptables-restore."""

import asyncio
import logging
import time
from collections.abc import Mapping, Sequence

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client
from minik8s.kubeclient.informer import Informer, key_of
from minik8s.proxy.chains import DNS_POLICIES, POLICIES, POLICIES_JUMP
from minik8s.proxy.iptables import Iptables
from minik8s.proxy.policies._dns import ClusterDns, starting_pod
from minik8s.proxy.policies.ruleset import PODS, Chains, chains, removal_input, restore_input
from minik8s.proxy.policies.selection import Pod, PodIsolation, verdicts
from minik8s.proxy.sync_runner import run_bounded_frequency

log = logging.getLogger(__name__)

_CHECK_PERIOD = 30.0
_CONTAINERS = ("containers", "initContainers")


class Enforcer:
    """Syncs the NetworkPolicy rules of one IP ``family``, 4 or 6. ``policies`` is a running informer.

    With ``dns``, egress policies also apply to queries to the node's DNS server, which has an IPv4 address only.
    """

    def __init__(
        self, policies: Informer, node: str, interface: str = PODS, family: int = 4, dns: ClusterDns | None = None
    ) -> None:
        self._dns = dns if family == 4 else None
        self._starting: dict[str, Pod] = {}  # this node's pods that have no IP yet
        self._interface = interface
        self._family = family
        self._policies = policies
        self._node = node
        self._tables = Iptables(family=family)
        self._pods: dict[str, Pod] = {}
        self._namespaces: dict[str, Mapping[str, str]] = {}
        self._triggered = asyncio.Event()
        self._written: Chains | None = None
        """The policy chains in the kernel, in one of three states:

        - None: unknown, as at the start, after a failed sync or after a flush.
        - Empty: there are none, because the last sync found no policy and removed them.
        - Otherwise: the chains of the last write, so that the next one can send only the difference.
        """

    # --- event handlers ---

    def trigger(self) -> None:
        self._triggered.set()

    def pod_changed(self, obj: Object) -> None:
        """Record a pod update, and trigger a sync only if it changes something that policies depend on."""
        self._record(self._pods, key_of(obj), Pod.read(obj, self._family))
        if self._dns is not None:
            self._record(self._starting, key_of(obj), starting_pod(obj, self._node))

    def pod_deleted(self, obj: Object) -> None:
        self._record(self._pods, key_of(obj), None)
        self._record(self._starting, key_of(obj), None)

    def _record(self, pods: dict[str, Pod], key: str, pod: Pod | None) -> None:
        if pods.get(key) == pod:
            return
        if pod is None:
            del pods[key]
        else:
            pods[key] = pod
        self.trigger()

    def namespace_changed(self, obj: Object) -> None:
        labels = obj["metadata"].get("labels") or {}
        if self._namespaces.get(obj["metadata"]["name"]) != labels:
            self._namespaces[obj["metadata"]["name"]] = labels
            self.trigger()

    def namespace_deleted(self, obj: Object) -> None:
        self._namespaces.pop(obj["metadata"]["name"], None)
        self.trigger()

    # --- the kernel ---------------------------------------------------------------------------------------------

    def follow(self, pods: Informer, namespaces: Informer) -> None:
        """Register handlers on the informers of pods, namespaces and policies."""
        pods.on(self.pod_changed, lambda old, new: self.pod_changed(new), self.pod_deleted)
        namespaces.on(self.namespace_changed, lambda old, new: self.namespace_changed(new), self.namespace_deleted)
        self._policies.on_any(lambda _: self.trigger())

    async def run(self, followed: Sequence[Informer], *, closed: bool) -> None:
        """Keep the NetworkPolicy rules in sync until cancelled.

        The first sync normally waits for the informers in ``followed`` (pods and namespaces) to sync. ``closed``
        asks to fail closed, because policies already existed when this proxy started: if the kernel has no policy
        rules, as after a boot, rules are written at once and block pod traffic until the informers have synced.
        """
        async with asyncio.TaskGroup() as group:
            must_block_now = closed and not await self._tables.has("mangle", POLICIES_JUMP)
            if not must_block_now:
                await asyncio.gather(*(informer.wait_synced() for informer in followed))
            group.create_task(run_bounded_frequency(self._await_trigger, self.sync, self._forget), name="policies sync")
            group.create_task(self._detect_flush(), name="policies hook")

    async def _await_trigger(self) -> None:
        await self._triggered.wait()
        self._triggered.clear()

    def _forget(self) -> None:
        """Discard what is known of the kernel's rules, so that the next sync rewrites them all."""
        self._written = None
        self.trigger()

    async def _detect_flush(self) -> None:
        """Check periodically that our rules are still in the kernel, and have them rewritten if not."""
        while True:
            await asyncio.sleep(_CHECK_PERIOD)
            if self._written and not await self._tables.has("mangle", POLICIES_JUMP):
                log.warning("iptables was flushed: rewriting the NetworkPolicy rules")
                self._forget()

    async def sync(self) -> None:
        """Write the rules for the current policies, or remove all rules if there is no policy."""
        policies = self._policies.list()
        if policies:
            await self._write(verdicts(policies, self._pods.values(), self._namespaces, self._node, self._family))
        elif self._written != {}:  # there are rules, or there may be
            await remove(self._tables)
            self._written = {}

    async def _write(self, isolation: Mapping[str, PodIsolation]) -> None:
        """Write the chains that differ from the last write; all of them if the kernel's state is unknown."""
        started = time.monotonic()
        wanted = chains(isolation, self._interface, self._family)
        if self._dns is not None:
            local = [pod for pod in (*self._pods.values(), *self._starting.values()) if pod.node == self._node]
            wanted[DNS_POLICIES] = self._dns.rules(self._policies.list(), local, self._namespaces, self._interface)
        if wanted == self._written:
            return
        if self._written:
            text = restore_input(wanted, present=self._written)
        else:
            text = await self._full_restore_input(wanted)
        await self._tables.restore(text)
        self._written = wanted
        log.debug("policies: %d pods, %d lines in %.3f s", len(isolation), text.count("\n"), time.monotonic() - started)

    async def _full_restore_input(self, wanted: Chains) -> str:
        """Read the kernel's rules, and return the iptables-restore input that rewrites every chain in ``wanted``.

        It also adds the jumps to our chains, but only those that are missing, since a second one would be a duplicate.
        """
        saved = await self._tables.save()
        present = saved.chains.get("mangle", set())
        rules = saved.rules.get("mangle", [])
        needs_jump = not _has_jump(rules, "FORWARD", POLICIES)
        needs_dns_jump = self._dns is not None and not _has_jump(rules, "INPUT", DNS_POLICIES)
        return restore_input(wanted, present, whole=True, jump=needs_jump, dns_jump=needs_dns_jump)


async def run(enforcers: Sequence[Enforcer], client: Client, *, closed: bool) -> None:
    """Run the enforcers, one per IP family, with shared pod and namespace informers, until cancelled.

    ``closed`` says that policies already existed when the proxy started; see :meth:`Enforcer.run`.
    """
    pods = Informer(client.resource("v1", "pods"), transform=_strip_to_policy_fields)
    namespaces = Informer(client.resource("v1", "namespaces"), transform=_strip_to_policy_fields)
    for enforcer in enforcers:
        enforcer.follow(pods, namespaces)
    async with asyncio.TaskGroup() as group:
        for informer in (pods, namespaces):
            group.create_task(informer.run(), name=f"informer {informer.resource.plural} for policies")
        for enforcer in enforcers:
            group.create_task(enforcer.run((pods, namespaces), closed=closed), name="policies")


def _has_jump(rules: list[str], hook: str, chain: str) -> bool:
    """Return whether ``rules``, as iptables-save prints them, jump from the built-in chain ``hook`` to ``chain``."""
    return any(rule.startswith(f"-A {hook} ") and rule.endswith(f"-j {chain}") for rule in rules)


async def remove(tables: Iptables) -> None:
    """Remove all NetworkPolicy rules, so that all pod traffic is allowed again."""
    saved = await tables.save()
    present = saved.chains.get("mangle", set())
    if POLICIES in present:
        rules = saved.rules["mangle"]
        has_jump = _has_jump(rules, "FORWARD", POLICIES)
        has_dns_jump = _has_jump(rules, "INPUT", DNS_POLICIES)
        await tables.restore(removal_input(present, jump=has_jump, dns_jump=has_dns_jump))


def _strip_to_policy_fields(obj: Object) -> Object:
    """Strip a pod or namespace to the fields that policies use, about a tenth of its size."""
    meta = obj["metadata"]
    spec = obj.get("spec") or {}
    status = obj.get("status") or {}
    containers = {kind: [_pick(c, "ports", "restartPolicy") for c in spec.get(kind) or ()] for kind in _CONTAINERS}
    return {
        "metadata": _pick(meta, "namespace", "name", "uid", "resourceVersion", "labels"),
        "spec": {**_pick(spec, "nodeName", "hostNetwork"), **containers},
        "status": _pick(status, "podIPs" if len(status.get("podIPs") or ()) > 1 else "podIP", "phase"),
    }


def _pick(source: Object, *keys: str) -> Object:
    return {key: source[key] for key in keys if key in source}
