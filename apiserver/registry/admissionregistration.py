"""The strategies of webhook configurations and admission policies. Upstream: ``pkg/registry/admissionregistration``."""

import re
from collections.abc import Sequence
from typing import cast, override

from minik8s.api.validation.admission_rules import validate_policy, validate_policy_binding, validate_webhooks
from minik8s.api.validation.conditions import validate_conditions
from minik8s.api.validation.mutation_rules import validate_mutating_binding, validate_mutating_policy
from minik8s.api.validation.objectmeta import keep_for_status
from minik8s.api.validation.objectmeta import validate_update as validate_metadata_update
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.errors import FieldError, invalid_value, required
from minik8s.apimachinery.jsonpath import JSONPath, JSONPathError
from minik8s.apimachinery.meta import ObjectT
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

# --- webhooks ---------------------------------------------------------------------------------------------------


class WebhooksStrategy(Strategy[v1.MutatingWebhookConfiguration]):
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("Webhooks", at("webhooks", (), len), "integer", description="The number of webhooks."),
        AGE,
    )

    @override
    def default(self, obj: v1.MutatingWebhookConfiguration) -> None:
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

    @override
    def prepare_for_create(self, obj: v1.MutatingWebhookConfiguration) -> None:
        obj["metadata"]["generation"] = 1

    @override
    def prepare_for_update(self, new: v1.MutatingWebhookConfiguration, old: v1.MutatingWebhookConfiguration) -> None:
        if self.differs(new.get("webhooks"), old.get("webhooks"), "webhooks"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    @override
    def rules(self, obj: v1.MutatingWebhookConfiguration) -> list[FieldError]:
        webhooks = obj.get("webhooks") or []
        return validate_webhooks(webhooks) or _match_condition_errors(webhooks, [])

    @override
    def validate_update(
        self, new: v1.MutatingWebhookConfiguration, old: v1.MutatingWebhookConfiguration
    ) -> list[FieldError]:
        errors = validate_metadata_update(new["metadata"], old["metadata"])
        webhooks = new.get("webhooks") or []
        stored = old.get("webhooks") or []
        return errors + (validate_webhooks(webhooks, stored) or _match_condition_errors(webhooks, stored))


def _match_condition_errors(
    webhooks: Sequence[v1.MutatingWebhook], stored: Sequence[v1.MutatingWebhook]
) -> list[FieldError]:
    """Return errors for webhook match conditions that do not compile, except those already stored."""
    stored_conditions = [webhook.get("matchConditions") or [] for webhook in stored]
    errors: list[FieldError] = []
    for i, webhook in enumerate(webhooks):
        conditions = webhook.get("matchConditions") or []
        if conditions and conditions not in stored_conditions:
            # Loads the type checker.
            from minik8s.apiserver.admission.compilation import compile_errors_of_conditions  # noqa: PLC0415

            errors += compile_errors_of_conditions(map(meta.untyped, conditions), f"webhooks[{i}].matchConditions")
    return errors


# --- admission policies -----------------------------------------------------------------------------------------


def _default_match(constraints: v1.MatchResources | None) -> None:
    if constraints is None:
        return
    constraints.setdefault("matchPolicy", "Equivalent")
    constraints.setdefault("namespaceSelector", {})
    constraints.setdefault("objectSelector", {})
    for field in ("resourceRules", "excludeResourceRules"):
        for rule in constraints.get(field) or ():
            rule.setdefault("scope", "*")


def _param_kind_cell(kind: v1.ParamKind) -> str:
    return f"{kind.get('apiVersion', '')}/{kind.get('kind', '')}" if kind else "<unset>"


def _param_ref_cell(reference: v1.ParamRef) -> str:
    if not reference:
        return "<unset>"
    return "/".join(p for p in (reference.get("namespace"), reference.get("name")) if p) or "*"


_PARAM_KIND = Column(
    "ParamKind", at("spec.paramKind", {}, _param_kind_cell), description="The kind of the policy's parameters."
)


def _default_policy(spec: v1.MutatingAdmissionPolicySpec | v1.ValidatingAdmissionPolicySpec) -> None:
    spec.setdefault("failurePolicy", "Fail")
    _default_match(spec.get("matchConstraints"))


class _PolicyStrategy(Strategy[ObjectT]):
    allow_unconditional_update = False
    has_generation = True

    @override
    def validate_update(self, new: ObjectT, old: ObjectT) -> list[FieldError]:
        """Allow the errors that the stored policy has too: an earlier release checked its expressions less."""
        errors = self.rules(new)
        stored = {(str(error.bad_value), error.detail) for error in self.rules(old)} if errors else set()
        new_errors = [error for error in errors if (str(error.bad_value), error.detail) not in stored]
        return validate_metadata_update(new["metadata"], old["metadata"]) + new_errors


class MutatingPolicyStrategy(_PolicyStrategy[v1.MutatingAdmissionPolicy]):
    columns = (
        NAME,
        Column("Mutations", at("spec.mutations", (), len), "integer", description="The number of mutations."),
        _PARAM_KIND,
        AGE,
    )

    @override
    def default(self, obj: v1.MutatingAdmissionPolicy) -> None:
        _default_policy(obj.setdefault("spec", {}))

    @override
    def rules(self, obj: v1.MutatingAdmissionPolicy) -> list[FieldError]:
        errors = validate_mutating_policy(obj["spec"], "spec")
        if errors:
            return errors
        # Loads the type checker.
        from minik8s.apiserver.admission.compilation import compile_errors_of_mutating_policy  # noqa: PLC0415

        return compile_errors_of_mutating_policy(meta.untyped(obj["spec"]), "spec")


class AdmissionPolicyStrategy(_PolicyStrategy[v1.ValidatingAdmissionPolicy]):
    has_status = True
    columns = (
        NAME,
        Column("Validations", at("spec.validations", (), len), "integer", description="The number of validations."),
        _PARAM_KIND,
        AGE,
    )

    @override
    def default(self, obj: v1.ValidatingAdmissionPolicy) -> None:
        _default_policy(obj.setdefault("spec", {}))

    @override
    def prepare_for_status_update(self, new: v1.ValidatingAdmissionPolicy, old: v1.ValidatingAdmissionPolicy) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"])

    @override
    def rules(self, obj: v1.ValidatingAdmissionPolicy) -> list[FieldError]:
        errors = validate_policy(obj["spec"], obj["metadata"].get("name", ""), "spec")
        if errors:
            return errors
        # Loads the type checker.
        from minik8s.apiserver.admission.compilation import compile_errors_of_policy  # noqa: PLC0415

        return compile_errors_of_policy(meta.untyped(obj["spec"]), "spec")

    @override
    def status_rules(self, new: v1.ValidatingAdmissionPolicy, old: v1.ValidatingAdmissionPolicy) -> list[FieldError]:
        status = new.get("status") or {}
        errors = []
        for i, warning in enumerate((status.get("typeChecking") or {}).get("expressionWarnings") or ()):
            path = f"status.typeChecking.expressionWarnings[{i}]"
            if not warning.get("warning"):
                errors.append(required(f"{path}.warning"))
            errors += _validate_field_ref(warning.get("fieldRef", "").strip(), f"{path}.fieldRef")
        return errors + validate_conditions(status.get("conditions") or [], "status.conditions")

    @override
    def before_create(self, obj: v1.ValidatingAdmissionPolicy, now: str | None = None) -> None:
        super().before_create(obj, now)
        _check_types(obj)

    @override
    def before_update(self, new: v1.ValidatingAdmissionPolicy, old: v1.ValidatingAdmissionPolicy) -> None:
        super().before_update(new, old)
        if new["metadata"].get("generation") != old["metadata"].get("generation"):
            _check_types(new)


def _check_types(policy: v1.ValidatingAdmissionPolicy) -> None:
    """Write type-checking warnings into the policy's status. Upstream's controller manager does this asynchronously."""
    # Loads the type checker.
    from minik8s.apiserver.admission.policies.typechecking import expression_warnings  # noqa: PLC0415

    warnings = cast(list[v1.ExpressionWarning], expression_warnings(meta.untyped(policy["spec"])))
    policy["status"] = {
        **policy.get("status", {}),
        "observedGeneration": policy["metadata"]["generation"],
        "typeChecking": {"expressionWarnings": warnings} if warnings else {},
    }


class AdmissionPolicyBindingStrategy(Strategy[v1.ValidatingAdmissionPolicyBinding]):
    allow_unconditional_update = False
    has_generation = True
    columns = (
        NAME,
        Column("PolicyName", at("spec.policyName"), description="The bound policy."),
        Column(
            "ParamRef", at("spec.paramRef", {}, _param_ref_cell), description="The parameters passed to the policy."
        ),
        AGE,
    )

    @override
    def default(self, obj: v1.ValidatingAdmissionPolicyBinding) -> None:
        _default_match(obj.setdefault("spec", {}).get("matchResources"))

    @override
    def rules(self, obj: v1.ValidatingAdmissionPolicyBinding) -> list[FieldError]:
        return validate_policy_binding(obj["spec"], "spec")


class MutatingBindingStrategy(AdmissionPolicyBindingStrategy):
    @override
    def rules(self, obj: v1.ValidatingAdmissionPolicyBinding) -> list[FieldError]:
        return validate_mutating_binding(obj["spec"], "spec")


def _validate_field_ref(text: str, path: str) -> list[FieldError]:
    if not text:
        return [required(path)]
    try:
        # Go's parser takes a bare word, such as the usual ``spec``, for an identifier.
        JSONPath("{" + re.sub(r"(?<![^ ])(?=[A-Za-z_])", ".", text) + "}")
    except JSONPathError as error:
        return [invalid_value(path, text, f"invalid JSONPath: {error}")]
    return []
