"""Rules about NetworkPolicies: the connections that they deny, and selectors that match nothing."""

from minik8s.api.policies import standins
from minik8s.apimachinery import meta
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.diagnosis.facts import labels, podspec, policies
from minik8s.diagnosis.facts.network import Flow, NetworkPolicy, stand_ins
from minik8s.diagnosis.facts.policies import ANYBODY, EGRESS, INGRESS
from minik8s.diagnosis.facts.workloads import Budget
from minik8s.diagnosis.rules.evidence import SUSPECT, Seen, firm_if, seen
from minik8s.diagnosis.rules.table import advises, cause, note, risky, says, shows


@cause("DeniedByNetworkPolicy")
@says("{is_anybody:if}it selects {own.name} and admits nobody to port {port}")
@says("{is_ingress:if}it selects {own.name}, and no ingress rule admits {other.name} to port {port}")
@says("it selects {own.name}, and no egress rule lets it reach {other.name} on port {port}")
@shows("{rules:each}", "{is_closed:if}it has no {direction} rule, so it denies everything")
@advises("{is_port:if}If this traffic is wanted, allow port {port}, the pod's port and not the Service's: {obj:edit}")
@advises(
    "{is_closed:if}If this traffic is wanted, add an {direction} rule for just these pods and port {port}: {obj:edit}"
)
@advises("If this traffic is wanted, make a rule match its labels, namespace or address, and port {port}: {obj:edit}")
@risky
def denied_by_policy(it: Flow) -> Seen:
    """NetworkPolicies deny a connection, or admit nobody to a Service's port. The nearest rule is named."""
    for denial in filter(None, (verdict.denial for verdict in it.verdicts.values())):
        own, other = denial.connection.ends(denial.direction)
        is_spare = len(it.spec.get("ports") or ()) > 1 and denial.field.endswith(".ports")
        is_loose_end = is_spare or (it.is_shipped and podspec.is_shipped(denial.policy))
        yield seen(
            firm_if(it.is_felt or not (it.client.pod or is_loose_end)),
            obj=denial.policy,
            field=denial.field,
            hop=denial.direction,
            edge=(it.client.ref, it.ref) if it.client.ref else (it.ref, denial.connection.target.ref),
            own=own,
            other=other,
            port=f"{denial.connection.port}/{denial.connection.protocol}",
            direction=denial.direction,
            rules=denial.rules[:8],
            is_anybody=other == ANYBODY,
            is_ingress=denial.direction == INGRESS,
            is_closed=not denial.rules,
            is_port=denial.field.endswith(".ports"),
        )


@cause("NoMatchingPods")
@says("no pod in namespace {it.namespace} matches its selector {selector}, so it has no effect")
@shows("closest: {near:each}")
@advises("Make the selector and the pods' labels agree: {obj:edit}")
def selects_nothing(it: NetworkPolicy | Budget) -> Seen:
    """A NetworkPolicy or a budget selects no pod, nor any workload's template."""
    field = "podSelector" if isinstance(it, NetworkPolicy) else "selector"
    selector = from_label_selector(it.spec.get(field))
    if (pods := it.facts.items("Pod", it.namespace)) is None or selector.empty:
        return
    templates = (
        podspec.from_template(each) for kind in podspec.TEMPLATED_KINDS for each in it.facts.all(kind, it.namespace)
    )
    if not any(selector.matches(meta.labels(pod)) for group in (pods, templates) for pod in group):
        near = labels.nearest((it.spec.get(field) or {}).get("matchLabels") or {}, pods)
        yield seen(SUSPECT, field=f"spec.{field}", selector=str(selector), near=near)


@note("it has no effect: this cluster does not enforce NetworkPolicies; to see why: mk8s doctor")
def policy_not_enforced(it: NetworkPolicy) -> Seen:
    """The cluster's nodes cannot filter traffic."""
    if it.facts.ignores_policies:
        yield seen()


@cause("RulesIgnored")
@says("its {direction} rules have no effect, because policyTypes lacks {title}")
@advises("Add {title} to policyTypes: {obj:edit}")
def rules_ignored(it: NetworkPolicy) -> Seen:
    """A NetworkPolicy has rules for a direction that it does not list."""
    for direction in (INGRESS, EGRESS):
        if it.spec.get(direction) and direction.title() not in it.spec.get("policyTypes", ()):
            yield seen(SUSPECT, field="spec.policyTypes", direction=direction, title=direction.title())


@cause("NoMatchingPeers")
@says("a rule allows nobody: no pod in namespace {homes} has the labels {pods}")
@says("a rule allows nobody: no namespace has the labels {spaces}")
@advises("{homes:if}Correct the labels. For pods of another namespace, add a namespaceSelector to the same entry.")
@advises("Label the namespace, or select it by the label kubernetes.io/metadata.name.")
def idle_peer(it: NetworkPolicy) -> Seen:
    """An entry of a NetworkPolicy matches no namespace, or, if the policy was asked about, no pod."""
    is_wanted = it.is_asked_about or "namespaceSelector" in str(it.spec)
    if not is_wanted or not (namespaces := it.facts.namespaces()):
        return
    listed = it.facts.all("Pod") if it.is_asked_about else []
    controllers = stand_ins(it.facts)
    known = standins.with_namespaces(namespaces, controllers)
    all_pods = [*listed, policies.dns_server().pod or {}]
    all_pods += [{"metadata": {"namespace": each.namespace, "labels": each.labels}} for each in controllers]
    for field, _, peer in (*policies.peers([it.obj], INGRESS), *policies.peers([it.obj], EGRESS)):
        spaces = from_label_selector(peer.get("namespaceSelector"))
        pods = from_label_selector(peer.get("podSelector") or {})
        homes = [it.namespace]
        if "namespaceSelector" in peer:
            homes = [name for name in known if spaces.matches(known[name])]
        has_pod = pods.empty or any(meta.namespace(pod) in homes and pods.matches(meta.labels(pod)) for pod in all_pods)
        if not (homes and (has_pod or not listed)) and not peer.get("ipBlock"):
            yield seen(SUSPECT, field=field, homes=homes, pods=str(pods), spaces=str(spaces))
