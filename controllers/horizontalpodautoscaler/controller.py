"""The autoscaler controller: syncs each HorizontalPodAutoscaler periodically, and immediately when its spec changes."""

import logging
from typing import Any

from minik8s.apimachinery import meta, selectors
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import Selector
from minik8s.controllers.horizontalpodautoscaler import behavior
from minik8s.controllers.horizontalpodautoscaler.behavior import History
from minik8s.controllers.horizontalpodautoscaler.calculator import Settings
from minik8s.controllers.horizontalpodautoscaler.metrics_client import MetricsClient
from minik8s.controllers.horizontalpodautoscaler.proposals import MetricError, Proposal, Proposals, ScaleTarget
from minik8s.controllers.horizontalpodautoscaler.scale_client import NoTarget, ScaleClient
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError, TransportError, labelindex
from minik8s.kubeclient.discovery import ApiResource
from minik8s.kubeclient.informer import key_of

log = logging.getLogger(__name__)
_NO_SELECTOR = "the HPA target's scale is missing a selector"


class StatusBuilder:
    """Accumulates an autoscaler's new status during one sync, and records its events."""

    def __init__(self, hpa: Object, tell: Any, now: float) -> None:
        self.hpa = hpa
        self._record_event = tell
        self._now = meta.format_time(now)
        before = hpa.get("status") or {}
        self.status: Object = {**before, "conditions": [dict(c) for c in before.get("conditions") or ()]}
        self.has_scaled = False

    def condition(self, kind: str, holds: bool, reason: str, message: str) -> None:
        found = {"type": kind, "status": str(holds), "reason": reason, "message": message}
        meta.set_condition(self.status, found, self._now)

    def event(self, kind: str, reason: str, message: str) -> None:
        self._record_event(self.hpa, kind, reason, message)

    def replicas(self, current: int, desired: int, *, scaled: bool = False) -> None:
        self.status |= {"currentReplicas": current, "desiredReplicas": desired}
        if scaled:
            self.status["lastScaleTime"] = self._now
            self.has_scaled = True


def _returns_from_zero(hpa: Object) -> bool:
    """Return whether the autoscaler may scale its target up from zero replicas. It may only if it scaled the target to
    zero itself: a user who sets zero replicas disables autoscaling.
    """
    spec = hpa["spec"]
    is_known = any(metric.get("type") in ("Object", "External") for metric in spec.get("metrics") or ())
    return meta.condition_is_true(hpa, "ScaledToZero") and (is_known or spec.get("minReplicas", 1) > 0)


class HorizontalController(BaseController):
    name = "horizontal-pod-autoscaler-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        options = context.options
        self.autoscalers = self.watch("autoscaling/v2", "horizontalpodautoscalers")
        self.pods = self.watch("v1", "pods")
        labelindex.index_labels(self.pods)
        self.api = self.client.resource("autoscaling/v2", "horizontalpodautoscalers")
        self.events = context.recorder("horizontal-pod-autoscaler")
        self.period = options.horizontal_pod_autoscaler_sync_period
        self.window = options.horizontal_pod_autoscaler_downscale_stabilization
        self.settings = Settings(
            options.horizontal_pod_autoscaler_tolerance,
            options.horizontal_pod_autoscaler_cpu_initialization_period,
            options.horizontal_pod_autoscaler_initial_readiness_delay,
        )
        self.targets = ScaleClient(self.client, context.resources)
        self.proposals = Proposals(MetricsClient(self.client), self.targets, self.clock)
        self.histories: dict[str, History] = {}
        self.selectors: dict[str, Selector] = {}
        self.autoscalers.on(lambda hpa: self.queue.add(key_of(hpa)), self._updated, self._deleted)

    def _updated(self, old: Object, new: Object) -> None:
        if old["spec"] != new["spec"]:
            self.queue.add(key_of(new))

    def _deleted(self, hpa: Object) -> None:
        self.histories.pop(key_of(hpa), None)
        self.selectors.pop(key_of(hpa), None)

    async def reconcile(self, key: str) -> None:
        hpa = self.autoscalers.get(key)
        if hpa is None:
            return
        self.queue.add_after(key, self.period)
        draft = StatusBuilder(hpa, self.events.event, self.clock())
        await self._decide(draft, self.histories.setdefault(key, History()))
        if draft.status != (hpa.get("status") or {}):
            await self._store(draft)

    async def _store(self, draft: StatusBuilder) -> None:
        try:
            await self.api.update_status({**draft.hpa, "status": draft.status})
        except ApiError as error:
            if not (error.conflict and draft.has_scaled):
                raise
            # Retry now: no later sync would set ScaledToZero, without which the target never scales up from zero.
            newest = await self.api.get(meta.name(draft.hpa), meta.namespace(draft.hpa))
            await self.api.update_status({**newest, "status": draft.status})

    async def _decide(self, draft: StatusBuilder, history: History) -> None:
        hpa = draft.hpa
        try:
            scale, resource = await self.targets.scale(meta.namespace(hpa), hpa["spec"]["scaleTargetRef"])
        except NoTarget as error:
            draft.event("Warning", "FailedGetScale", str(error))
            message = f"the HPA controller was unable to get the target's current scale: {error}"
            draft.condition("AbleToScale", False, "FailedGetScale", message)
            return
        message = "the HPA controller was able to get the target's current scale"
        draft.condition("AbleToScale", True, "SucceededGetScale", message)
        draft.status.pop("currentMetrics", None)
        current = (scale.get("spec") or {}).get("replicas", 0)
        if not history.recommendations:
            history.recommendations.append((self.clock(), current))
        wanted, why = await self._desired_replicas(draft, scale, current, history)
        if wanted is None:
            draft.replicas(current, draft.status.get("desiredReplicas", 0))
        elif wanted == current:
            draft.replicas(current, current)
        elif current or _returns_from_zero(await self.api.get(meta.name(hpa), meta.namespace(hpa))):
            # Only the server knows who scaled to zero: the cached condition may be stale.
            await self._scale(draft, scale, resource, current, wanted, why, history)

    async def _desired_replicas(
        self, draft: StatusBuilder, scale: Object, current: int, history: History
    ) -> tuple[int | None, str]:
        """Return the desired replica count (None if unknown) and the reason for it."""
        spec = draft.hpa["spec"]
        least = spec.get("minReplicas", 1)
        most = spec["maxReplicas"]
        if not current and not _returns_from_zero(draft.hpa):
            message = "scaling is disabled since the replica count of the target is zero"
            draft.condition("ScalingActive", False, "ScalingDisabled", message)
            return current, ""
        if current > most:
            return most, "Current number of replicas above Spec.MaxReplicas"
        if 0 < current < least:
            return least, "Current number of replicas below Spec.MinReplicas"
        proposal = await self._propose(draft, scale, current)
        if proposal is None:
            return None, ""
        why = f"{proposal.metric} above target" if proposal.replicas > current else "All metrics below target"
        verdict = behavior.normalize_desired_replicas(
            spec, current, proposal.replicas, history, self.clock(), self.window
        )
        draft.condition("AbleToScale", True, *verdict.able)
        draft.condition("ScalingLimited", verdict.is_limited, *verdict.limited)
        return max(verdict.replicas, least) if not current else verdict.replicas, why

    async def _scale(
        self,
        draft: StatusBuilder,
        scale: Object,
        resource: ApiResource,
        current: int,
        wanted: int,
        why: str,
        history: History,
    ) -> None:
        try:
            await self.targets.set(scale, resource, wanted)
        except (ApiError, TransportError) as error:
            text = str(error) or type(error).__name__
            draft.event("Warning", "FailedRescale", f"New size: {wanted}; reason: {why}; error: {text}")
            message = f"the HPA controller was unable to update the target scale: {text}"
            draft.condition("AbleToScale", False, "FailedUpdateScale", message)
            draft.replicas(current, draft.status.get("desiredReplicas", 0))
            return
        message = f"the HPA controller was able to update the target scale to {wanted}"
        draft.condition("AbleToScale", True, "SucceededRescale", message)
        draft.event("Normal", "SuccessfulRescale", f"New size: {wanted}; reason: {why}")
        log.info("%s: from %d to %d replicas: %s", key_of(draft.hpa), current, wanted, why)
        history.scaled(current, wanted, self.clock())
        draft.replicas(current, wanted, scaled=True)
        if wanted:
            message = "the HPA controller did not scale the workload to zero"
            draft.condition("ScaledToZero", False, "NotScaledToZero", message)
        else:
            draft.condition("ScaledToZero", True, "ScaledToZero", "the HPA controller scaled the workload to zero")

    # --- metrics

    async def _propose(self, draft: StatusBuilder, scale: Object, current: int) -> Proposal | None:
        """Evaluate each of the autoscaler's metrics, and return the result that calls for the most replicas. Return
        None if all metrics fail, or if some fail and the rest would scale down.
        """
        subject = self._subject(draft, scale, current)
        if subject is None:
            return None
        best: Proposal | None = None
        failures: list[MetricError] = []
        metrics = draft.hpa["spec"].get("metrics") or []
        statuses = []
        for metric in metrics:
            try:
                proposal = await self.proposals.propose(metric, subject)
            except MetricError as failure:
                draft.event("Warning", failure.reason, str(failure))
                failures.append(failure)
                statuses.append({"type": ""})
                continue
            statuses.append(proposal.status)
            if best is None or proposal.replicas > best.replicas:
                best = proposal
        draft.status["currentMetrics"] = statuses
        if best is None or (failures and best.replicas < current):
            first = failures[0]
            message = f"the HPA was unable to compute the replica count: {first}"
            draft.condition("ScalingActive", False, first.reason, message)
            text = f"invalid metrics ({len(failures)} invalid out of {len(metrics)}), first error is: {first.context}{first}"
            draft.event("Warning", "FailedComputeMetricsReplicas", text)
            return None
        message = f"the HPA was able to successfully calculate a replica count from {best.metric}"
        draft.condition("ScalingActive", True, "ValidMetricFound", message)
        return best

    def _subject(self, draft: StatusBuilder, scale: Object, current: int) -> ScaleTarget | None:
        """Resolve the scale target's pods. Return None if its selector is missing, invalid or ambiguous."""
        key = key_of(draft.hpa)
        status = scale.get("status") or {}
        text = status.get("selector", "")
        self.selectors.pop(key, None)
        event = "InvalidSelector"
        reason = "InvalidSelector"
        if not text:
            event = "SelectorRequired"
            why = "selector is required"
            message = _NO_SELECTOR
        else:
            try:
                selector = selectors.parse_labels(text)
                self.selectors[key] = selector
                pods = self._selected(meta.namespace(draft.hpa), selector)
                rivals = self._autoscalers_selecting(key, pods)
                if len(rivals) < 2:
                    existing, settings = status.get("replicas", 0), self.settings.of(draft.hpa["spec"])
                    return ScaleTarget(meta.namespace(draft.hpa), current, existing, text, pods, settings)
                event = "AmbiguousSelector"
                reason = "AmbiguousSelector"
                why = f"pods by selector {text} are controlled by multiple HPAs: [{' '.join(rivals)}]"
                message = why
            except selectors.SelectorError as error:
                why = f"couldn't convert selector into a corresponding internal selector object: {error}"
                message = why
        draft.event("Warning", event, why)
        draft.condition("ScalingActive", False, reason, message)
        draft.event("Warning", "FailedComputeMetricsReplicas", why)
        return None

    def _selected(self, namespace: str, selector: Selector) -> list[Object]:
        return labelindex.selected(self.pods, namespace, selector)

    def _autoscalers_selecting(self, key: str, pods: list[Object]) -> list[str]:
        """Return the keys of all autoscalers, including this one, that select any of these pods."""
        namespace = meta.split_key(key)[0]
        others = {k: s for k, s in self.selectors.items() if k != key and meta.split_key(k)[0] == namespace}
        return sorted([key, *(k for k, s in others.items() if any(s.matches(meta.labels(pod)) for pod in pods))])
