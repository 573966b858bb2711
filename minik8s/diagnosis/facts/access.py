"""The facts about who may do what: roles, bindings, service accounts, admission, and what the API server calls."""

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import override

from minik8s.apimachinery import meta, resources
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import logs, network
from minik8s.diagnosis.facts.graph import FAN_OUT, Edge, Link, Relation, Vertex
from minik8s.diagnosis.facts.policies import Peer
from minik8s.diagnosis.facts.store import Facts, ref_to
from minik8s.diagnosis.model import Ref

_MOST_REFUSALS = 3


def role_of(binding: Object) -> Ref:
    """Return the role that a binding grants."""
    role = binding["roleRef"]
    return ref_to(role["kind"], role["name"], meta.namespace(binding) if role["kind"] == "Role" else "")


def accounts_of(binding: Object) -> Iterator[tuple[int, Ref]]:
    """Yield the service accounts among a binding's subjects, with their indexes."""
    for index, subject in enumerate(binding.get("subjects") or ()):
        if subject["kind"] == "ServiceAccount":
            yield index, Ref("ServiceAccount", subject["name"], subject.get("namespace") or meta.namespace(binding))


def is_built_in(obj: Object) -> bool:
    """Return whether a role or binding comes with the cluster."""
    return "kubernetes.io/bootstrapping" in meta.labels(obj) or meta.name(obj).startswith(("system:", "minik8s:"))


def bindings_for(facts: Facts, account: Ref) -> list[Object]:
    """Return the bindings that name a service account, or that were perhaps meant to."""

    def is_meant(binding: Object) -> bool:
        subjects = [each["name"] for each in binding.get("subjects") or ()]
        homes = [ref.namespace for _, ref in accounts_of(binding)]
        if not meta.namespace(binding):
            return account.name in subjects and (account.namespace in homes or account.name != "default")
        return account.name in (*subjects, "default") or bool(wording.closest(account.name, subjects))

    bindings = [*facts.all("RoleBinding", account.namespace), *facts.all("ClusterRoleBinding")]
    return [binding for binding in bindings if is_meant(binding) and not is_built_in(binding)][:FAN_OUT]


def account_of(pod: Object) -> Ref:
    """Return a pod's service account."""
    return Ref("ServiceAccount", pod["spec"].get("serviceAccountName", "default"), meta.namespace(pod))


def refusals(container: Vertex, log: Sequence[str], *, is_refused: bool) -> list[Edge]:
    """Return an edge to each refusal by the API server that a container's log quotes. If it quotes none but
    ``is_refused`` by somebody, return edges to its account's bindings.
    """
    account = account_of(container.obj)
    user = f"system:serviceaccount:{account.namespace}:{account.name}"
    quoted = [each for each in logs.denials(log)[:_MOST_REFUSALS] if each.user == user]
    if is_refused and not quoted:
        return container.to(bindings_for(container.facts, account))
    return [Edge(Refusal.at(container.facts, container.obj, each.line)) for each in quoted]


class Refusal(Vertex):
    """A request of the pod ``obj`` that the API server refused, according to a ``line`` of its log."""

    checked = "refusals by RBAC in logs"

    def __init__(self, facts: Facts, obj: Object, line: str) -> None:
        super().__init__(facts, obj)
        self.denial = logs.denials([line])[0]
        self.account = account_of(obj)

    @property
    def persists(self) -> bool:
        """Whether the request would be refused again, as far as is known."""
        user, attributes, _ = self.denial
        groups = ["system:serviceaccounts", f"system:serviceaccounts:{self.namespace}", "system:authenticated"]
        return not self.facts.read(
            ("allowed", user, str(attributes)), lambda r: r.is_allowed(user, groups, attributes), None
        )

    @override
    def edges(self) -> list[Edge]:
        return self.to(bindings_for(self.facts, self.account)) if self.persists else []


class Role(Vertex):
    """A Role or ClusterRole."""

    kinds = "Role ClusterRole"
    checked = "the API groups, resources and verbs of roles"

    @property
    def rules(self) -> list[Object]:
        """The rules that somebody wrote for it."""
        return [] if is_built_in(self.obj) or self.obj.get("aggregationRule") else self.obj.get("rules") or []

    @property
    def bindings(self) -> list[Object]:
        """The bindings that grant it."""
        bindings = [*self.facts.all("RoleBinding", self.namespace), *self.facts.all("ClusterRoleBinding")]
        return [binding for binding in bindings if role_of(binding) == self.ref]

    @override
    def edges(self) -> list[Edge]:
        if not self.is_asked_about:
            return []
        local = self.facts.all("RoleBinding", self.namespace) if self.namespace else []
        return self.to(self.bindings or local, Relation.BESIDE)

    @override
    def summary(self) -> str:
        return f"has {wording.count(len(self.obj.get('rules') or ()), 'rule')}"


class Binding(Vertex):
    """A RoleBinding or ClusterRoleBinding."""

    kinds = "RoleBinding ClusterRoleBinding"
    checked = "the roles and service accounts of bindings"

    @override
    def links(self) -> list[Link]:
        accounts = [] if is_built_in(self.obj) else list(accounts_of(self.obj))[:FAN_OUT]
        return [Link(ref, "it grants its role to", f"subjects[{index}]", is_vital=False) for index, ref in accounts]

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to([] if is_built_in(self.obj) else [self.facts.get(role_of(self.obj))])
        if self.is_asked_about and self.namespace:
            yield from self.to_pods(self.facts.all("Pod", self.namespace), Relation.USED_BY)

    @override
    def summary(self) -> str:
        return f"grants {role_of(self.obj)} to {wording.count(len(self.obj.get('subjects') or ()), 'subject')}"


class Account(Vertex):
    """A ServiceAccount."""

    kinds = "ServiceAccount"

    @override
    def links(self) -> list[Link]:
        refs = [Ref("Secret", each.get("name", ""), self.namespace) for each in self.obj.get("imagePullSecrets") or ()]
        return [Link(ref, "imagePullSecrets names", "imagePullSecrets", is_vital=False) for ref in refs]

    @override
    def edges(self) -> Iterator[Edge]:
        if self.is_asked_about:
            yield from self.to(bindings_for(self.facts, self.ref), Relation.BESIDE)
            pods = [pod for pod in self.facts.all("Pod", self.namespace) if account_of(pod) == self.ref]
            yield from self.to_pods(pods, Relation.USED_BY)

    @override
    def summary(self) -> str:
        own = [each for each in bindings_for(self.facts, self.ref) if self.ref in dict(accounts_of(each)).values()]
        return f"is bound to {wording.some(map(role_of, own)) or 'no role'}"


class Callee(Vertex):
    """The Service that the API server calls for ``obj``, by the client configuration ``config`` at ``field``."""

    checked = "the Services of webhooks and APIs"
    config: Object
    field: str

    @override
    def links(self) -> Iterator[Link]:
        if service := self.config.get("service"):
            yield Link(
                Ref("Service", service["name"], service["namespace"]), "it is served by", f"{self.field}.service"
            )

    @property
    def service(self) -> Object | None:
        """That Service."""
        return next((self.facts.get(link.ref) for link in self.links()), None)

    @override
    def edges(self) -> list[Edge]:
        if self.config.get("url"):
            self.facts.skip(f"whether {self.config['url']} answers")
        if not self.service:
            return []
        number = self.config["service"].get("port", 443)
        return network.connections(self.facts, self.service, number, Peer("the API server"), protocol="TCP")


class Webhook(Callee):
    """One webhook of the configuration ``obj``."""

    def __init__(self, facts: Facts, obj: Object, index: int) -> None:
        super().__init__(facts, obj)
        self.spec = obj["webhooks"][index]
        self.name = self.spec["name"]
        self.config = self.spec["clientConfig"]
        self.field = f"webhooks[{index}].clientConfig"

    def covers(self, namespace: str) -> bool:
        """Return whether it is called for the objects of a namespace, as far as is known."""
        labels = (self.facts.namespaces() or {}).get(namespace)
        return labels is None or from_label_selector(self.spec.get("namespaceSelector") or {}).matches(labels)


def webhooks(facts: Facts, namespace: str, *kinds: str) -> list[Webhook]:
    """Return the ``Mutating`` or ``Validating`` webhooks that cover a namespace."""
    configurations = [each for kind in kinds for each in facts.all(f"{kind}WebhookConfiguration")]
    hooks = [hook for each in configurations for hook in Webhooks.at(facts, each).hooks]
    return [hook for hook in hooks if hook.covers(namespace)]


def update_webhooks(facts: Facts, ref: Ref) -> list[Ref]:
    """Return the webhook configurations that are called when an object of a built-in kind is updated."""
    resource = resources.by_kind(ref.api_version, ref.kind)

    def matches(rule: Object) -> bool:
        is_update = {"UPDATE", "*"} & set(rule.get("operations") or ())
        return bool(resource and is_update and {resource.plural, "*", "*/*"} & set(rule.get("resources") or ()))

    hooks = webhooks(facts, ref.namespace, "Mutating", "Validating")
    return [hook.ref for hook in hooks if any(map(matches, hook.spec.get("rules") or ()))]


def mutators(facts: Facts, namespace: str) -> list[Ref]:
    """Return the admission policies and webhook configurations that may change the pods of a namespace."""

    def names_pods(rules: list[Object] | None) -> bool:
        return any({"pods", "*"} & set(rule.get("resources") or ()) for rule in rules or ())

    labels = (facts.namespaces() or {}).get(namespace, {})
    refs = [hook.ref for hook in webhooks(facts, namespace, "Mutating") if names_pods(hook.spec.get("rules"))]
    for binding in facts.all("MutatingAdmissionPolicyBinding"):
        ref = ref_to("MutatingAdmissionPolicy", binding["spec"]["policyName"])
        constraints = (facts.get(ref) or {"spec": {}})["spec"].get("matchConstraints") or {}
        scopes = (constraints, binding["spec"].get("matchResources") or {})
        selectors = (from_label_selector(scope.get("namespaceSelector") or {}) for scope in scopes)
        if names_pods(constraints.get("resourceRules")) and all(selector.matches(labels) for selector in selectors):
            refs.append(ref)
    return refs


class Webhooks(Vertex):
    """A webhook configuration."""

    kinds = "ValidatingWebhookConfiguration MutatingWebhookConfiguration"

    @cached_property
    def hooks(self) -> list[Webhook]:
        """Its webhooks."""
        return [Webhook.at(self.facts, self.obj, index) for index in range(len(self.obj.get("webhooks") or ()))]

    @override
    def edges(self) -> list[Edge]:
        return list(map(Edge, self.hooks[:FAN_OUT]))

    @override
    def summary(self) -> str:
        return f"has {wording.count(len(self.hooks), 'webhook')}"


class Api(Callee):
    """An APIService, or a CustomResourceDefinition with its conversion webhook."""

    kinds = "APIService CustomResourceDefinition"

    def __init__(self, facts: Facts, obj: Object) -> None:
        super().__init__(facts, obj)
        conversion = ((self.spec.get("conversion") or {}).get("webhook") or {}).get("clientConfig")
        self.config = conversion or self.spec
        self.field = "spec.conversion.webhook.clientConfig" if conversion else "spec"


class AdmissionPolicy(Vertex):
    """An admission policy."""

    kinds = "ValidatingAdmissionPolicy MutatingAdmissionPolicy"


class PolicyBinding(Vertex):
    """The binding of an admission policy."""

    kinds = "ValidatingAdmissionPolicyBinding MutatingAdmissionPolicyBinding"
    checked = "the policies and parameters of admission policy bindings"

    @override
    def links(self) -> Iterator[Link]:
        policy = Ref(self.ref.kind.removesuffix("Binding"), self.spec["policyName"], api_version=self.ref.api_version)
        yield Link(policy, "policyName names", "spec.policyName")
        kind = (self.facts.get(policy) or {"spec": {}})["spec"].get("paramKind")
        wanted = self.spec.get("paramRef") or {}
        if kind and wanted.get("name") and wanted.get("namespace"):
            parameters = Ref(kind["kind"], wanted["name"], wanted["namespace"], kind["apiVersion"])
            yield Link(parameters, "paramRef names", "spec.paramRef")
