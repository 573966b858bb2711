"""Checks whether the hub would admit a workload's pods, so that what it refuses does not run in a member.

The hub's admission checks pods when they are created, and it never creates any for a template. So one pod is created
as a dry run, for Pod Security, admission policies and webhooks, and :mod:`.quota` charges all of them to the quotas.
"""

import copy
import re
from typing import NamedTuple

from minik8s.addons.federation import quota
from minik8s.addons.federation.hub import Hub
from minik8s.addons.federation.kinds import SCALABLE, Ref
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.kubeclient import ApiError
from minik8s.util.world import current_world

#: Seconds after which a refused workload is checked again.
RETRY_DELAY = 2.0
#: The quota plugin runs last, so all others have agreed. It knows neither the members' pods nor which ones are new.
_OVER_QUOTA = re.compile(r'\S+ "[^"]*" is forbidden: exceeded quota: ')
_UNAUTHORIZED = re.compile(r'\S+ is forbidden: User "[^"]*" cannot create resource ')
#: The start of a refusal, with a generated name that would make each message a new one.
_SUBJECT = re.compile(r'^\S+ "[^"]*" is (forbidden|invalid): ')


class Allowance(NamedTuple):
    """The result of a quota check: the new ``charge``, with a ``message`` if it covers fewer pods than wanted.

    If ``refused``, the charge is the old one, and the template must not reach any member as it is.
    """

    charge: Object
    message: str = ""
    refused: bool = False


class _Verdict(NamedTuple):
    """The cached result of a dry run, valid while its ``inputs`` are unchanged. A refusal also expires with time."""

    inputs: tuple[object, ...]
    refusal: str
    time: float

    def is_valid(self, inputs: tuple[object, ...], now: float) -> bool:
        return self.inputs == inputs and (not self.refusal or now < self.time + RETRY_DELAY)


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
        released = self._charges.get(ref.namespace, {}).pop(ref, None)
        if released and not self._charges[ref.namespace]:
            del self._charges[ref.namespace]

    async def allow(self, template: Object, binding: Object | None, *, has_hub_pods: bool) -> Allowance:
        """Charge a workload to its namespace's quotas. Replicas are admitted as far as they fit, other kinds whole."""
        ref = Ref.from_object(template)
        defaulted = copy.deepcopy(template)
        quota.apply_limit_ranges(defaulted, self._hub.limit_ranges.by_index("namespace", ref.namespace))
        wanted = quota.charge(defaulted)
        quotas = self._hub.quotas.by_index("namespace", ref.namespace)
        replaced = await self._hub_pods(template) if quotas and has_hub_pods else []
        charges = self._namespace_charges(ref.namespace) if quotas else {}
        held = charges.pop(ref, None)
        if binding and held is None and binding["spec"].get("clusters"):  # it ran before charges were recorded
            held = {**wanted, "pods": binding["spec"].get("replicas", wanted["pods"])}
        pods, message = quota.fit(wanted, held, list(charges.values()), quotas, replaced)
        retained_pods = min(wanted["pods"], held["pods"] if held else 0)
        if pods >= (retained_pods if ref.kind in SCALABLE else wanted["pods"]):
            allowance = Allowance({**wanted, "pods": pods}, message)
        else:
            allowance = Allowance({**(held or wanted), "pods": retained_pods}, message, refused=True)
        self._charges.setdefault(ref.namespace, {})[ref] = allowance.charge
        if message:
            self._hub.queue.add_after(str(ref), RETRY_DELAY)
        return allowance

    def _namespace_charges(self, namespace: str) -> dict[Ref, Object]:
        bindings = self._hub.bindings.by_index("namespace", namespace)
        stored = {Ref.bound_by(b): b["spec"]["admitted"] for b in bindings if "admitted" in b["spec"]}
        return stored | self._charges.get(namespace, {})

    async def _hub_pods(self, template: Object) -> list[Object]:
        """Return the pods that the hub itself still runs for a workload."""
        pods = (await self._hub.client.resource("v1", "pods").list(meta.namespace(template)))["items"]
        selector = from_label_selector(template["spec"].get("selector"))
        prefix = f"{meta.name(template)}-"
        return [pod for pod in pods if selector.matches(meta.labels(pod)) and meta.name(pod).startswith(prefix)]

    async def refusal(self, template: Object, manifest: Object, member: str) -> str:
        """Return why the hub would refuse the pods of a member's ``manifest``, or an empty string if it would not."""
        ref = Ref.from_object(template)
        now = current_world().monotonic()
        try:
            samples = {"pods": [quota.sample_pod(manifest, meta.uid(template))]}
            samples["persistentvolumeclaims"] = quota.sample_claims(manifest)
        except KeyError, TypeError, AttributeError:
            return "the overrides left no valid pod template"
        labels = meta.labels(self._hub.namespaces.get(ref.namespace) or {"metadata": {}})
        inputs = (samples, labels, template["metadata"].get("generation"))
        verdicts = self._verdicts.setdefault(ref, {})
        valid = (verdict for verdict in verdicts.values() if verdict.is_valid(inputs, now))
        verdict = next(valid, None) or _Verdict(inputs, await self._dry_run(ref, samples), now)
        verdicts[member] = verdict
        if verdict.refusal:
            self._hub.queue.add_after(str(ref), RETRY_DELAY)
        return verdict.refusal

    async def _dry_run(self, ref: Ref, samples: dict[str, list[Object]]) -> str:
        """Create the sample objects as dry runs, and return the first refusal other than a quota's."""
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
