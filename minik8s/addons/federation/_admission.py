"""Asks whether the hub would run a workload's pods, so that what it refuses does not run in a member.

The hub admits a workload and judges its pods, which it never creates for a template. So one pod is created as a dry
run, for Pod Security, admission policies and webhooks, and all of them are charged to the quotas by :mod:`._quota`.
"""

import copy
import re
from typing import NamedTuple

from minik8s.addons.federation import _quota
from minik8s.addons.federation._hub import Hub
from minik8s.addons.federation._kinds import SCALABLE, Ref
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.componentbase.world import current_world
from minik8s.kubeclient import ApiError

#: Seconds after which the hub is asked again about what it refused.
RETRY_DELAY = 2.0
#: The quota plugin runs last, so all others have agreed. It knows neither the members' pods nor which ones are new.
_OVER_QUOTA = re.compile(r'\S+ "[^"]*" is forbidden: exceeded quota: ')
_UNAUTHORIZED = re.compile(r'\S+ is forbidden: User "[^"]*" cannot create resource ')
#: The start of a refusal, with a generated name that would make each message a new one.
_SUBJECT = re.compile(r'^\S+ "[^"]*" is (forbidden|invalid): ')


class Allowance(NamedTuple):
    """What the quotas allow: the new ``charge``, and if that is not all that was wanted, the ``message``.

    If ``refused``, the charge is the old one, and the template must not reach any member as it is.
    """

    charge: Object
    message: str = ""
    refused: bool = False


class _Verdict(NamedTuple):
    inputs: tuple[object, ...]
    refusal: str
    time: float


class Admission:
    """Checks the pods of federated workloads against the hub's admission."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        #: The newest charges, which the bindings may not have yet: workers decide concurrently.
        self._charges: dict[str, dict[Ref, Object]] = {}
        self._verdicts: dict[Ref, dict[str, _Verdict]] = {}

    def forget(self, ref: Ref) -> None:
        """Release a template's charge, and drop the verdicts on it."""
        self._verdicts.pop(ref, None)
        if self._charges.get(ref.namespace, {}).pop(ref, None) and not self._charges[ref.namespace]:
            del self._charges[ref.namespace]

    async def allow(self, template: Object, binding: Object | None, *, has_hub_pods: bool) -> Allowance:
        """Charge a workload to its namespace's quotas. Replicas are admitted as far as they fit, other kinds whole."""
        ref = Ref.of(template)
        defaulted = copy.deepcopy(template)
        _quota.apply_limit_ranges(defaulted, self._hub.limit_ranges.by_index("namespace", ref.namespace))
        wanted = _quota.charge(defaulted)
        quotas = self._hub.quotas.by_index("namespace", ref.namespace)
        replaced = await self._hub_pods(template) if quotas and has_hub_pods else []
        charges = self._namespace_charges(ref.namespace) if quotas else {}
        held = charges.pop(ref, None)
        if binding and held is None and binding["spec"].get("clusters"):  # it ran before charges were recorded
            held = {**wanted, "pods": binding["spec"].get("replicas", wanted["pods"])}
        pods, message = _quota.fit(wanted, held, list(charges.values()), quotas, replaced)
        kept = min(wanted["pods"], held["pods"] if held else 0)
        if pods >= (kept if ref.kind in SCALABLE else wanted["pods"]):
            allowance = Allowance({**wanted, "pods": pods}, message)
        else:
            allowance = Allowance({**(held or wanted), "pods": kept}, message, refused=True)
        self._charges.setdefault(ref.namespace, {})[ref] = allowance.charge
        if message:
            self._hub.queue.add_after(str(ref), RETRY_DELAY)
        return allowance

    def _namespace_charges(self, namespace: str) -> dict[Ref, Object]:
        bindings = self._hub.bindings.by_index("namespace", namespace)
        stored = {Ref.bound_by(one): one["spec"]["admitted"] for one in bindings if "admitted" in one["spec"]}
        return stored | self._charges.get(namespace, {})

    async def _hub_pods(self, template: Object) -> list[Object]:
        pods = (await self._hub.client.resource("v1", "pods").list(meta.namespace(template)))["items"]
        selector = from_label_selector(template["spec"].get("selector"))
        prefix = f"{meta.name(template)}-"
        return [pod for pod in pods if selector.matches(meta.labels(pod)) and meta.name(pod).startswith(prefix)]

    async def refusal(self, template: Object, manifest: Object, member: str) -> str:
        """Return why the hub would refuse the pods of a member's ``manifest``, or an empty string if it would not."""
        ref = Ref.of(template)
        now = current_world().monotonic()
        try:
            samples = {"pods": [_quota.sample_pod(manifest, meta.uid(template))]}
            samples["persistentvolumeclaims"] = _quota.sample_claims(manifest)
        except (KeyError, TypeError, AttributeError):
            return "the overrides left no valid pod template"
        labels = meta.labels(self._hub.namespaces.get(ref.namespace) or {"metadata": {}})
        inputs = (samples, labels, template["metadata"].get("generation"))
        verdicts = self._verdicts.setdefault(ref, {})
        valid = (v for v in verdicts.values() if v.inputs == inputs and (not v.refusal or now < v.time + RETRY_DELAY))
        verdict = next(valid, None) or _Verdict(inputs, await self._dry_run(ref, samples), now)
        verdicts[member] = verdict
        if verdict.refusal:
            self._hub.queue.add_after(str(ref), RETRY_DELAY)
        return verdict.refusal

    async def _dry_run(self, ref: Ref, samples: dict[str, list[Object]]) -> str:
        for plural, objects in samples.items():
            path = self._hub.client.resource("v1", plural).path(ref.namespace)
            for obj in objects:
                try:
                    await self._hub.client.request("POST", path, params={"dryRun": "All"}, body=obj)
                except ApiError as error:
                    if _UNAUTHORIZED.match(error.message):
                        return f"the add-on may not test {plural} in the hub: run 'mk8s federation join' again"
                    if not (error.code == 403 and _OVER_QUOTA.match(error.message)):
                        return f"the hub refuses its {plural}: {_SUBJECT.sub('', error.message)}"
        return ""
