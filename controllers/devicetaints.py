"""Evicts pods whose devices have a NoExecute taint that their claims do not tolerate. Upstream:
``pkg/controller/devicetainteviction``.
"""

from collections.abc import Callable
from typing import override

from minik8s.api import resourceclaims
from minik8s.api.pod import is_terminal
from minik8s.api.tolerations import matching
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods
from minik8s.controllers.util.podcontrol import evict
from minik8s.kubeclient import Informer, ResourceClient


def _no_execute_taints(slice_: Object) -> dict[str, list[Object]]:
    """Return a ResourceSlice's NoExecute taints by device name."""
    taints_by_device = {
        device["name"]: [taint for taint in device.get("taints") or () if taint["effect"] == "NoExecute"]
        for device in slice_["spec"].get("devices") or ()
    }
    return {name: taints for name, taints in taints_by_device.items() if taints}


def _tainted(slice_: Object) -> list[str]:
    """Return ``driver/pool/device`` index keys for the slice's devices that have a NoExecute taint."""
    spec = slice_["spec"]
    return [f"{spec['driver']}/{spec['pool']['name']}/{name}" for name in _no_execute_taints(slice_)]


def _identity(result: Object) -> resourceclaims.DeviceId:
    return result["driver"], result["pool"], result["device"]


def _is_evictable(pod: v1.Pod) -> bool:
    return bool(pods.node_name(pod)) and not meta.is_deleting(pod) and not is_terminal(pod)


def eviction_time(result: Object, taints: list[Object]) -> float | None:
    """Return when pods using an allocated device must be evicted (seconds since the epoch), or None for never.

    ``result`` is the device's entry in the claim's allocation, which holds the tolerations. ``taints`` are the
    device's NoExecute taints.
    """
    return _eviction_time(result, taints, meta.parse_time)


def _eviction_time(result: Object, taints: list[Object], moment_of: Callable[[str], float]) -> float | None:
    times = []
    for taint in taints:
        tolerations = matching(result.get("tolerations") or (), taint)
        if all("tolerationSeconds" in toleration for toleration in tolerations):
            seconds = min((toleration["tolerationSeconds"] for toleration in tolerations), default=0)
            times.append(moment_of(taint["timeAdded"]) + max(0, seconds))
    return min(times, default=None)


class DeviceTaintEvictionController(BaseController):
    """Evicts pods that use a device with an untolerated NoExecute taint. It shares its informers with the garbage
    collector, so it costs no additional watches.

    It also reports each DeviceTaintRule's progress. A queue key is a pod's, or the name of a rule.
    """

    name = "device-taint-eviction-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        self.claims = self.watch(resourceclaims.API_VERSION, "resourceclaims")
        self.slices = self.watch(resourceclaims.API_VERSION, "resourceslices")
        self.rules = self.watch(resourceclaims.API_VERSION, "devicetaintrules")
        self.api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.rule_api = self.client.resource(resourceclaims.API_VERSION, "devicetaintrules")
        #: A rule's UID -> the UIDs of the pods that it has evicted since this controller started.
        self._evicted: dict[str, set[str]] = {}
        self.events = context.recorder("device-taint-eviction")
        #: A pod that waits for a toleration to end -> each taint's ``timeAdded``, and that moment on the steady clock.
        self._tainted_since: dict[str, dict[str, float]] = {}
        self.slices.add_index("tainted device", _tainted)
        self.rules.add_index("effect", lambda rule: [rule["spec"]["taint"]["effect"]])
        self.rules.add_index("uid", lambda rule: [meta.uid(rule)])
        self.pods.on_any(self._pod_changed)
        self.claims.on_any(self._enqueue_pods)
        self.claims.on_any(lambda _: self._enqueue_rules())
        self.slices.on_any(lambda _: self._enqueue_previews())
        self.slices.on(self._slice_added, self._slice_updated)
        self.rules.on_any(self._rule_changed)

    def _rule_changed(self, rule: Object) -> None:
        self._enqueue_all_pods()
        self.queue.add(meta.name(rule))
        self._evicted = {uid: evicted for uid, evicted in self._evicted.items() if self.rules.count("uid", uid)}

    def _enqueue_rules(self) -> None:
        for rule in self.rules.list():
            self.queue.add(meta.name(rule))

    def _enqueue_previews(self) -> None:
        """Enqueue the rules with the effect None. Only their condition counts the published devices."""
        for rule in self.rules.by_index("effect", "None"):
            self.queue.add(meta.name(rule))

    def _pod_changed(self, pod: v1.Pod) -> None:
        if pod["spec"].get("resourceClaims"):
            self.queue.add(meta.key(pod))
            self._enqueue_rules()

    def _enqueue_pods(self, claim: Object) -> None:
        if resourceclaims.allocation(claim):
            for user in resourceclaims.reserved_for(claim):
                self.queue.add(f"{meta.namespace(claim)}/{user['name']}")

    def _enqueue_all_pods(self) -> None:
        for claim in self.claims.list():
            self._enqueue_pods(claim)

    def _slice_added(self, slice_: Object) -> None:
        if _no_execute_taints(slice_):
            self._enqueue_all_pods()

    def _slice_updated(self, old: Object, new: Object) -> None:
        if _no_execute_taints(old) != _no_execute_taints(new):
            self._enqueue_all_pods()

    @override
    async def reconcile(self, key: str) -> None:
        if "/" in key:
            await self._sync_pod(key)
        elif rule := self.rules.get(key):
            await self._sync_rule(rule)

    async def _sync_rule(self, rule: Object) -> None:
        """Write the rule's condition ``EvictionInProgress``. Upstream: ``maybeUpdateRuleStatus``."""
        status = {"conditions": list((rule.get("status") or {}).get("conditions") or ())}
        is_evicting, reason, message = self._progress(rule)
        condition = {
            "type": "EvictionInProgress",
            "status": str(is_evicting),
            "reason": reason,
            "message": message,
            "observedGeneration": rule["metadata"]["generation"],
        }
        if meta.set_condition(status, condition):
            await self.rule_api.update_status({**rule, "status": status})

    def _progress(self, rule: Object) -> tuple[bool, str, str]:
        """Return whether the rule has pods left to evict, and the reason and message of its condition."""
        effect = rule["spec"]["taint"]["effect"]
        if effect not in ("None", "NoExecute"):
            return False, "OtherEffect", "Only the effect NoExecute evicts pods."
        claims = self.claims.list()
        keys = {f"{meta.namespace(c)}/{user['name']}" for c in claims for user in resourceclaims.reserved_for(c)}
        pending = [pod for pod in map(self.pods.get, keys) if pod and _is_evictable(pod) and self._hits(rule, pod)]
        affected = f"{len(pending)} pod(s) in {len({meta.namespace(pod) for pod in pending})} namespace(s)"
        if effect == "None":
            return False, "NoEffect", f"{self._selected_devices(rule)} NoExecute would evict {affected}."
        evicted = len(self._evicted.get(meta.uid(rule), ()))
        done = f"{evicted} pod(s) evicted since the controller started."
        if pending:
            return True, "PodsPendingEviction", f"{affected} left to evict. {done}"
        return False, "Completed" if evicted else "NotStarted", done

    def _selected_devices(self, rule: Object) -> str:
        """Return a sentence that counts the devices that the rule selects."""
        selector = rule["spec"].get("deviceSelector")
        specs = [slice_["spec"] for slice_ in self.slices.list()]
        published = {(s["driver"], s["pool"]["name"], d["name"]) for s in specs for d in s.get("devices") or ()}
        allocated = {
            _identity(result)
            for claim in self.claims.list()
            for result in resourceclaims.results(resourceclaims.allocation(claim))
        }
        counts = [sum(resourceclaims.is_selected(selector, each) for each in ids) for ids in (published, allocated)]
        return f"The rule selects {counts[0]} published and {counts[1]} allocated device(s)."

    def _hits(self, rule: Object, pod: v1.Pod) -> bool:
        """Return whether the rule evicts the pod sooner or later, if its effect is NoExecute."""
        taint = {**rule["spec"]["taint"], "effect": "NoExecute"}
        return any(
            resourceclaims.is_selected(rule["spec"].get("deviceSelector"), _identity(result))
            and eviction_time(result, [taint]) is not None
            for result in self._allocated_devices(pod)
        )

    async def _sync_pod(self, key: str) -> None:
        since = self._tainted_since.pop(key, {})
        pod = self.pods.get(key)
        if pod is None or not _is_evictable(pod):
            return
        now = self._steady_clock()

        def moment_of(added: str) -> float:
            return since.setdefault(added, now - max(0.0, self.clock() - meta.parse_time(added)))

        times = [_eviction_time(result, self._taints(result), moment_of) for result in self._allocated_devices(pod)]
        evict_at = min((time for time in times if time is not None), default=None)
        if evict_at is None:
            return
        self._tainted_since[key] = since
        if evict_at > now:
            self.queue.add_after(key, evict_at - now)
        else:
            await self._evict(pod)

    def _allocated_devices(self, pod: v1.Pod) -> list[Object]:
        """Return the allocation results of all claims that are reserved for the pod."""
        devices: list[Object] = []
        for name in resourceclaims.known_names(pod):
            claim = self.claims.get(f"{meta.namespace(pod)}/{name}")
            if claim is not None and resourceclaims.is_reserved_for(pod, claim):
                devices += resourceclaims.results(resourceclaims.allocation(claim))
        return devices

    def _taints(self, result: Object) -> list[Object]:
        """Return the allocated device's NoExecute taints, from its ResourceSlice and from DeviceTaintRules."""
        identity = _identity(result)
        slices = self.slices.by_index("tainted device", "/".join(identity))
        taints = [taint for slice_ in slices for taint in _no_execute_taints(slice_)[result["device"]]]
        rules = (rule["spec"] for rule in self.rules.list())
        taints += [rule["taint"] for rule in rules if resourceclaims.is_selected(rule.get("deviceSelector"), identity)]
        return [taint for taint in taints if taint["effect"] == "NoExecute"]

    async def _evict(self, pod: v1.Pod) -> None:
        self.events.event(pod, "Normal", "DeviceTaintManagerEviction", "Marking for deletion")
        message = "Device Taint manager: deleting due to NoExecute taint"
        evicting = (rule for rule in self.rules.list() if rule["spec"]["taint"]["effect"] == "NoExecute")
        causes = [meta.uid(rule) for rule in evicting if self._hits(rule, pod)]
        await evict(self.api, pod, "DeletionByDeviceTaintManager", message, self.clock())
        for uid in causes:
            self._evicted.setdefault(uid, set()).add(meta.uid(pod))
        self._enqueue_rules()
