"""The strategies of kinds that configure the API server: admission webhooks and policies, flow control, and certificate
requests.
"""

from collections.abc import Sequence

from minik8s.apimachinery.duration import human
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.table import Cell, Column, at
from minik8s.apiserver.registry.kinds.admission_rules import validate_policy, validate_policy_binding, validate_webhooks
from minik8s.apiserver.registry.kinds.certificate_rules import (
    keep_decisions,
    stamp_conditions,
    validate_request,
    validate_request_update,
)
from minik8s.apiserver.registry.kinds.flow_rules import (
    validate_flow_schema,
    validate_flow_status,
    validate_priority_level,
)
from minik8s.apiserver.registry.kinds.mutation_rules import validate_mutating_binding, validate_mutating_policy
from minik8s.apiserver.registry.objectmeta import keep_for_status
from minik8s.apiserver.registry.objectmeta import validate_update as validate_metadata_update
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

# --- webhooks ---------------------------------------------------------------------------------------------------


class WebhooksStrategy(Strategy):
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("Webhooks", at("webhooks", (), len), "integer", description="The number of webhooks."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        for webhook in obj.get("webhooks") or ():
            webhook.setdefault("failurePolicy", "Fail")
            webhook.setdefault("matchPolicy", "Equivalent")
            webhook.setdefault("namespaceSelector", {})
            webhook.setdefault("objectSelector", {})
            webhook.setdefault("timeoutSeconds", 10)
            if obj.get("kind") == "MutatingWebhookConfiguration":
                webhook.setdefault("reinvocationPolicy", "Never")
            service = (webhook.get("clientConfig") or {}).get("service")
            if service is not None:
                service.setdefault("port", 443)
            for rule in webhook.get("rules") or ():
                rule.setdefault("scope", "*")

    def prepare_for_create(self, obj: Object) -> None:
        obj["metadata"]["generation"] = 1

    def prepare_for_update(self, new: Object, old: Object) -> None:
        if new.get("webhooks") != old.get("webhooks"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    def rules(self, obj: Object) -> list[FieldError]:
        webhooks = obj.get("webhooks") or []
        return validate_webhooks(webhooks) or _wrong_conditions(webhooks, [])

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        found = validate_metadata_update(new["metadata"], old["metadata"])
        webhooks, stored = new.get("webhooks") or [], old.get("webhooks") or []
        return found + (validate_webhooks(webhooks, stored) or _wrong_conditions(webhooks, stored))


def _wrong_conditions(webhooks: Sequence[Object], stored: Sequence[Object]) -> list[FieldError]:
    """Return errors for webhook match conditions that do not compile, except those already stored."""
    kept = [webhook.get("matchConditions") or [] for webhook in stored]
    found: list[FieldError] = []
    for i, webhook in enumerate(webhooks):
        conditions = webhook.get("matchConditions") or []
        if conditions and conditions not in kept:
            from minik8s.apiserver.admission.compiling import wrong_conditions  # loads the type checker

            found += wrong_conditions(conditions, f"webhooks[{i}].matchConditions")
    return found


# --- admission policies -----------------------------------------------------------------------------------------


def _default_match(constraints: Object | None) -> None:
    if constraints is None:
        return
    constraints.setdefault("matchPolicy", "Equivalent")
    constraints.setdefault("namespaceSelector", {})
    constraints.setdefault("objectSelector", {})
    for field in ("resourceRules", "excludeResourceRules"):
        for rule in constraints.get(field) or ():
            rule.setdefault("scope", "*")


def _param_kind(kind: Object) -> str:
    return f"{kind.get('apiVersion', '')}/{kind.get('kind', '')}" if kind else "<unset>"


def _param_reference(reference: Object) -> str:
    if not reference:
        return "<unset>"
    return "/".join(p for p in (reference.get("namespace"), reference.get("name")) if p) or "*"


_PARAM_KIND = Column("ParamKind", at("spec.paramKind", {}, _param_kind), description="The kind of the policy's parameters.")  # fmt: skip


class _PolicyStrategy(Strategy):
    allow_unconditional_update = False
    has_generation = True

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("failurePolicy", "Fail")
        _default_match(spec.get("matchConstraints"))


class MutatingPolicyStrategy(_PolicyStrategy):
    columns = (
        NAME,
        Column("Mutations", at("spec.mutations", (), len), "integer", description="The number of mutations."),
        _PARAM_KIND,
        AGE,
    )  # fmt: skip

    def rules(self, obj: Object) -> list[FieldError]:
        found = validate_mutating_policy(obj["spec"], "spec")
        if found:
            return found
        from minik8s.apiserver.admission.compiling import wrong_mutating_policy  # loads the type checker

        return wrong_mutating_policy(obj["spec"], "spec")


class AdmissionPolicyStrategy(_PolicyStrategy):
    has_status = True
    columns = (
        NAME,
        Column("Validations", at("spec.validations", (), len), "integer", description="The number of validations."),
        _PARAM_KIND,
        AGE,
    )  # fmt: skip

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"])

    def rules(self, obj: Object) -> list[FieldError]:
        found = validate_policy(obj["spec"], obj["metadata"].get("name", ""), "spec")
        if found:
            return found
        from minik8s.apiserver.admission.compiling import wrong_policy  # loads the type checker

        return wrong_policy(obj["spec"], "spec")

    def before_create(self, obj: Object, now: str | None = None) -> None:
        super().before_create(obj, now)
        _check_types(obj)

    def before_update(self, new: Object, old: Object) -> None:
        super().before_update(new, old)
        if new["metadata"].get("generation") != old["metadata"].get("generation"):
            _check_types(new)


def _check_types(policy: Object) -> None:
    """Write type-checking warnings into the policy's status. Upstream's controller manager does this asynchronously."""
    from minik8s.apiserver.admission.policies.typechecking import checked  # loads the type checker

    warnings = checked(policy["spec"])
    policy["status"] = {
        "observedGeneration": policy["metadata"]["generation"],
        "typeChecking": {"expressionWarnings": warnings} if warnings else {},
    }


class AdmissionPolicyBindingStrategy(Strategy):
    allow_unconditional_update = False
    has_generation = True
    columns = (
        NAME,
        Column("PolicyName", at("spec.policyName"), description="The bound policy."),
        Column("ParamRef", at("spec.paramRef", {}, _param_reference), description="The parameters passed to the policy."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        _default_match(obj.setdefault("spec", {}).get("matchResources"))

    def rules(self, obj: Object) -> list[FieldError]:
        return validate_policy_binding(obj["spec"], "spec")


class MutatingBindingStrategy(AdmissionPolicyBindingStrategy):
    def rules(self, obj: Object) -> list[FieldError]:
        return validate_mutating_binding(obj["spec"], "spec")


# --- flow control -----------------------------------------------------------------------------------------------


def _dangling(conditions: Sequence[Object]) -> str:
    return next((c.get("status", "") for c in conditions if c.get("type") == "Dangling"), "?")


class FlowSchemaStrategy(Strategy):
    has_status = True
    has_generation = True
    columns = (
        NAME,
        Column("PriorityLevel", at("spec.priorityLevelConfiguration.name"), description="The priority level for matching requests."),
        Column("MatchingPrecedence", at("spec.matchingPrecedence", 0), "integer", description="The order of matching; lower comes first."),
        Column("DistinguisherMethod", at("spec.distinguisherMethod.type", "<none>"),
               description="How requests are divided into flows."),
        AGE,
        Column("MissingPL", at("status.conditions", (), _dangling), description="Whether the priority level is missing."),
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("matchingPrecedence"):
            spec["matchingPrecedence"] = 1000

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"])

    def rules(self, obj: Object) -> list[FieldError]:
        found = validate_flow_schema(obj["spec"], obj["metadata"].get("name", ""), "spec")
        return found + validate_flow_status(obj)

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        return validate_flow_status(new)


_QUEUES = {"queues": 64, "handSize": 8, "queueLengthLimit": 50}


def _shares(obj: Object, now: float) -> str:
    levels = ((obj.get("spec") or {}).get(kind) or {} for kind in ("limited", "exempt"))
    return str(next((v["nominalConcurrencyShares"] for v in levels if "nominalConcurrencyShares" in v), "<none>"))


def _queuing(field: str) -> Cell:
    return at("spec.limited.limitResponse.queuing", {}, lambda queuing: str(queuing.get(field, "<none>")))


class PriorityLevelStrategy(Strategy):
    has_status = True
    has_generation = True
    columns = (
        NAME,
        Column("Type", at("spec.type"), description="Limited or Exempt."),
        Column("NominalConcurrencyShares", _shares, description="The level's share of the server's concurrency."),
        Column("Queues", _queuing("queues"), description="The number of queues."),
        Column("HandSize", _queuing("handSize"), description="How many queues one flow can use."),
        Column("QueueLengthLimit", _queuing("queueLengthLimit"), description="The most requests in one queue."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        if spec.get("type") == "Exempt":
            exempt = spec.setdefault("exempt", {})
            exempt.setdefault("nominalConcurrencyShares", 0)
            exempt.setdefault("lendablePercent", 0)
        if "limited" in spec:
            spec["limited"].setdefault("nominalConcurrencyShares", 30)
            spec["limited"].setdefault("lendablePercent", 0)
            queuing = (spec["limited"].get("limitResponse") or {}).get("queuing")
            if queuing is not None:
                for field, value in _QUEUES.items():
                    if not queuing.get(field):
                        queuing[field] = value

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"])

    def rules(self, obj: Object) -> list[FieldError]:
        found = validate_priority_level(obj["spec"], obj["metadata"].get("name", ""), "spec")
        return found + validate_flow_status(obj)

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        return validate_flow_status(new)


# --- certificate requests ---------------------------------------------------------------------------------------


def _condition(obj: Object, now: float) -> str:
    status = obj.get("status") or {}
    conditions = {c.get("type") for c in status.get("conditions") or ()}
    shown = ["Denied" if "Denied" in conditions else "Approved" if "Approved" in conditions else "Pending"]
    shown += ["Failed"] if "Failed" in conditions else []
    return ",".join([*shown, "Issued"] if status.get("certificate") else shown)


def _requested_duration(obj: Object, now: float) -> str:
    seconds = (obj.get("spec") or {}).get("expirationSeconds")
    return human(seconds) if seconds is not None else "<none>"


class CertificateRequestStrategy(Strategy):
    has_status = True
    selectable = ("spec.signerName",)
    columns = (
        NAME,
        AGE,
        Column("SignerName", at("spec.signerName", "<none>"), description="The signer that is asked."),
        Column("Requestor", at("spec.username"), description="The user who made the request."),
        Column("RequestedDuration", _requested_duration, description="The requested lifetime of the certificate."),
        Column("Condition", _condition, description="Whether the request is approved, denied or issued."),
    )  # fmt: skip

    def validate_name(self, name: str, prefix: bool) -> list[str]:
        """Accept any name."""
        return []

    def prepare_for_update(self, new: Object, old: Object) -> None:
        super().prepare_for_update(new, old)
        new["spec"] = old.get("spec") or {}

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        keep_decisions(new, old)
        stamp_conditions(new, old)

    def before_approval_update(self, new: Object, old: Object) -> None:
        self._carry_over(new, old)
        self.prepare_for_approval(new, old)
        self._refuse(new, self._update_problems(new, old, decides=True))

    def prepare_for_approval(self, new: Object, old: Object) -> None:
        """Reset everything but the conditions to the stored object; ``/approval`` only adds Approved and Denied
        conditions.
        """
        conditions = (new.get("status") or {}).get("conditions")
        new["spec"], new["status"] = old.get("spec") or {}, dict(old.get("status") or {})
        if conditions:
            new["status"]["conditions"] = conditions
        else:
            new["status"].pop("conditions", None)
        stamp_conditions(new, old)

    def rules(self, obj: Object) -> list[FieldError]:
        return validate_request(obj)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        return self._update_problems(new, old)

    def validate_status_update(self, new: Object, old: Object) -> list[FieldError]:
        return self._update_problems(new, old, signs=True)

    def _update_problems(
        self, new: Object, old: Object, *, decides: bool = False, signs: bool = False
    ) -> list[FieldError]:
        found = validate_request_update(new, old, decides=decides, signs=signs)
        return found + validate_metadata_update(new["metadata"], old["metadata"])

    def selectable_fields(self, obj: Object) -> dict[str, str]:
        signer = (obj.get("spec") or {}).get("signerName", "")
        return {**super().selectable_fields(obj), "spec.signerName": signer}
