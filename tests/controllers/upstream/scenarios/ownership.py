"""The garbage collector and the deletion of namespaces."""

import itertools

from minik8s.kubeclient.discovery import served
from tests.controllers.upstream.objects import HELD, RELEASE, job, owned_by, pod
from tests.controllers.upstream.scenario import Difference, scenario


def config(name, *metadata):
    return {"kind": "ConfigMap", "metadata": {"name": name, **{k: v for part in metadata for k, v in part.items()}}}


async def define(s, kind):
    """Define a custom kind with a scale subresource, and return its definition. No two scenarios may share a kind."""
    plural = f"{kind.lower()}s"
    definition = await s.create(f"""
        kind: CustomResourceDefinition
        metadata: {{name: {plural}.$ns.example.com}}
        spec:
          group: $ns.example.com
          names: {{kind: {kind}, plural: {plural}}}
          scope: Namespaced
          versions:
          - name: v1
            served: true
            storage: true
            schema: {{openAPIV3Schema: {{type: object, x-kubernetes-preserve-unknown-fields: true}}}}
            subresources: {{scale: {{specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas}}}}
    """)

    async def discovered():
        return next((r for r in await served(s.client) if r.group == definition["spec"]["group"]), None)

    s.resources[kind] = await s.until("the kind to be served", discovered)
    return definition


ROOT_CA = [r"kube-root-ca"]


@scenario("garbagecollector", "ConfigMap", racy=ROOT_CA)
async def background(s):
    a, b = await s.create(config("a")), await s.create(config("b"))
    child = await s.create(config("child", owned_by(a)))
    await s.create(config("grandchild", owned_by(child)), config("shared", owned_by(a, b)))
    await s.settle("a graph")
    await s.delete(a)
    await s.settle("deletes dependents, and keeps one that has another owner")
    await s.create(config("a"), config("stale", owned_by(a)))
    await s.settle("an owner of the same name is another one")
    await s.delete(b, policy="Orphan")
    await s.settle("orphans")


@scenario("garbagecollector", "ConfigMap", racy=ROOT_CA)
async def foreground(s):
    owner, other = await s.create(config("owner")), await s.create(config("other"))
    child = await s.create(config("child", owned_by(owner, blockOwnerDeletion=True)))
    await s.create(
        config("blocking", owned_by(child, blockOwnerDeletion=True), HELD), config("loose", owned_by(owner), HELD)
    )
    await s.create(config("shared", owned_by(owner, other, blockOwnerDeletion=True)))
    await s.settle("a graph")
    await s.delete(owner, policy="Foreground")
    await s.settle("waits for the blocking grandchild")
    await s.patch("ConfigMap/blocking", RELEASE, strategic=True)
    await s.settle("does not wait for the other")


@scenario("garbagecollector", "ConfigMap ClusterRole", racy=ROOT_CA)
async def scopes(s):
    role, local = await s.create("{kind: ClusterRole, metadata: {name: $ns-owner}}"), await s.create(config("local"))
    await s.create(config("child", owned_by(role)))
    await s.create({"kind": "ClusterRole", "metadata": {"name": "$ns-invalid", **owned_by(local)}})
    await s.settle("a namespaced owner of a cluster-scoped object is invalid")
    await s.delete(role, local)
    await s.settle("only the valid dependent is deleted")


PODS_REMAIN = Difference(
    "1.34 reports that all content is removed while it waits for pods",
    r"(NamespaceContentRemaining, status: )False(.*message: ).*",
    r"\1True\2Some resources are remaining: pods. has 1 resource instances, reason: SomeResourcesRemain}",
    step="before anything else",
)


@scenario("namespace", "Namespace Pod ConfigMap", racy=[*ROOT_CA, r"^Event"], differences=[PODS_REMAIN])
async def namespace_deletion(s):
    await s.create(pod("app"), config("held", HELD), config("plain"))
    await s.run()
    await s.delete("Namespace/$ns")
    await s.settle("deletes the pods before anything else", after=8)
    await s.reap()
    await s.settle("reports what remains", after=20)
    await s.patch("ConfigMap/held", RELEASE, strategic=True)
    await s.settle("the namespace is gone", after=30)


@scenario("namespace job", "Namespace", racy=[r"^status\.conditions"])
async def namespace_with_tracked_pods(s):
    await s.create(job("released"), job("indexed", completionMode="Indexed", completions=1, backoffLimitPerIndex=0))
    await s.until("the pods", lambda: s.has_pods(2))
    await s.patch((await s.pods("job-name=released"))[0], "metadata: {labels: null}")
    await s.delete("Namespace/$ns")
    await s.until("the namespace to be deleted", lambda: s.is_gone("Namespace/$ns"))
    await s.settle("no finalizer holds it up")


@scenario("garbagecollector", "ConfigMap", racy=ROOT_CA)
async def owner_in_another_namespace(s):
    owner = await s.create("{kind: ConfigMap, metadata: {name: $ns-owner, namespace: default}}")
    await s.settle("the owner")
    await s.create(config("child", owned_by(owner)))
    await s.settle("the dependent is deleted with a warning")


@scenario("garbagecollector", "ConfigMap", racy=ROOT_CA)
async def untidy_references(s):
    owner = await s.create(config("owner"))
    spellings = {
        "lower-case": {"kind": "configmap"},
        "upper-case": {"kind": "CONFIGMAP"},
        "plural": {"kind": "configmaps"},
        "other-kind": {"kind": "Secret"},
        "other-name": {"metadata": {**owner["metadata"], "name": "other"}},
        "other-version": {"apiVersion": "v2"},
        "empty-group": {"apiVersion": "/v1"},
    }
    await s.create(*(config(name, owned_by(owner | fields)) for name, fields in spellings.items()))
    await s.settle("the uid alone does not make an owner")
    await s.delete(owner)
    await s.settle("only references that can be resolved are collected")


@scenario("namespace", "Namespace", racy=[r"^Event"])
async def namespace_with_a_finalizer(s):
    await s.patch("Namespace/$ns", {"metadata": HELD})
    await s.delete("Namespace/$ns")
    await s.settle("says that its content is gone", after=15)
    await s.patch("Namespace/$ns", RELEASE, strategic=True)
    await s.settle("the namespace is gone", after=10)


@scenario("namespace", "ConfigMap", racy=ROOT_CA)
async def namespace_deletes_in_the_background(s):
    owner = await s.create(config("owner", {"finalizers": ["foregroundDeletion"]}))
    await s.create(config("child", owned_by(owner, blockOwnerDeletion=True), HELD))
    await s.settle("an owner that would wait for its dependent")
    await s.delete("Namespace/$ns")
    await s.settle("does not wait", after=15)
    await s.patch("ConfigMap/child", RELEASE, strategic=True)


@scenario("garbagecollector", "ConfigMap", racy=ROOT_CA)
async def changing_references(s):
    owners = [await s.create(config(name)) for name in ("unblocked", "disowned", "adopting")]
    for owner in owners[:2]:
        await s.create(config(f"of-{owner['metadata']['name']}", owned_by(owner, blockOwnerDeletion=True), HELD))
    await s.create(config("adopted"))
    await s.settle("a graph")
    await s.delete(*owners[:2], policy="Foreground")
    await s.patch("ConfigMap/adopted", {"metadata": owned_by(owners[2], owners[2])})
    await s.settle("two owners wait")
    await s.patch("ConfigMap/of-unblocked", {"metadata": owned_by(owners[0], blockOwnerDeletion=False)})
    await s.patch("ConfigMap/of-disowned", "metadata: {ownerReferences: null}")
    await s.delete(owners[2])
    await s.settle("a changed reference frees its owner")


@scenario("garbagecollector", "ConfigMap", racy=ROOT_CA)
async def cycles_and_finalizers(s):
    first = await s.create(config("first"))
    second = await s.create(config("second", owned_by(first, blockOwnerDeletion=True)))
    await s.patch(first, {"metadata": owned_by(second, blockOwnerDeletion=True)})
    owner = await s.create(config("owner"))
    for finalizer in ("orphan", "foregroundDeletion"):
        child = await s.create(config(finalizer.lower(), owned_by(owner), {"finalizers": [finalizer]}))
        await s.create(config(f"below-{finalizer.lower()}", owned_by(child, blockOwnerDeletion=True), HELD))
    await s.settle("a cycle, and dependents with a policy of their own")
    await s.delete(first, policy="Foreground")
    await s.delete(owner)
    await s.settle("the cycle is broken, and each policy is followed")


_INVALID_OWNER = Difference(
    "upstream ignores all references of an object that has an invalid one; we still remove those that dangle",
    r"^    owner: Node/gone\n",
    "",
)


@scenario("garbagecollector", "ConfigMap ClusterRole", racy=[*ROOT_CA, "^Event"], differences=[_INVALID_OWNER])
async def conflicting_references(s):
    def missing(kind, name, api_version="v1"):
        return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "uid": "$ns"}}

    def role(name, *owners):
        return {"kind": "ClusterRole", "metadata": {"name": f"$ns-{name}", **owned_by(*owners)}}

    gone = {**missing("Node", "gone"), "metadata": {"name": "gone", "uid": "$ns-node"}}
    await s.create(
        config("unknown-kind", owned_by(missing("Unknown", "a", "example.com/v1"))),
        role("namespaced-owner", missing("Secret", "a")),
        role("mixed", missing("Secret", "a"), gone),
        config("secret", owned_by(missing("Secret", "a"))),
        config("other-name", owned_by(missing("Secret", "b"))),
        config("node", owned_by(missing("Node", "a"))),
        role("node", missing("Node", "a")),
    )
    await s.settle("each reference to one uid is judged alone")
    await s.delete("ConfigMap/unknown-kind", "ClusterRole/$ns-mixed")
    await s.create(*(config(f"held-{name}", owned_by(missing("Secret", name)), HELD) for name in "abc"))
    await s.settle("also when several are left")


@scenario("garbagecollector", "ConfigMap", racy=[*ROOT_CA, "^Event"])
async def custom_dependents(s):
    def custom(name, *metadata):
        return {**config(name, *metadata), "kind": "Part"}

    await define(s, "Part")
    owners = {name: await s.create(config(name)) for name in ("orphaning", "deleted", "kept", "cyclic")}
    parts = {
        "orphaned": owned_by(owners["orphaning"]),
        "shared": owned_by(owners["deleted"], owners["kept"]),
        "collected": owned_by(owners["deleted"]),
        "cyclic": owned_by(owners["cyclic"], blockOwnerDeletion=True),
    }
    for name, references in parts.items():
        part = await s.create(custom(name, references))
        await s.create(config(f"below-{name}", owned_by(part)))
    await s.patch(owners["cyclic"], {"metadata": owned_by(part, blockOwnerDeletion=True)})
    await s.delete(owners["deleted"])
    await s.until("the new kind to be collected", lambda: s.is_gone("ConfigMap/below-collected"))
    await s.settle("a custom object goes with its only owner")
    await s.delete(owners["orphaning"], policy="Orphan")
    await s.delete(owners["cyclic"], policy="Foreground")
    await s.settle("is orphaned, or taken out of a cycle")
    await s.delete("CustomResourceDefinition/parts.$ns.example.com")
    await s.settle("its dependents go with its definition", after=35)


@scenario("namespace", "Namespace", racy=[r"^Event"])
async def namespace_with_protected_content(s):
    await s.create(config("protected", {"labels": {"protected": "$ns"}}))
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["configmaps"]}
    constraints = {"resourceRules": [rule], "objectSelector": {"matchLabels": {"protected": "$ns"}}}
    policy = {"matchConstraints": constraints, "validations": [{"expression": "false", "message": "it is protected"}]}
    binding = {"policyName": "$ns", "validationActions": ["Deny"]}
    await s.create(
        {"kind": "ValidatingAdmissionPolicy", "metadata": {"name": "$ns"}, "spec": policy},
        {"kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": "$ns"}, "spec": binding},
    )
    await s.settle("a policy protects an object")
    await s.delete("Namespace/$ns")
    await s.settle("reports the refusal", after=15)
    await s.delete("ValidatingAdmissionPolicyBinding/$ns")
    await s.until("the namespace to be deleted", lambda: s.is_gone("Namespace/$ns"))
    await s.settle("goes once the policy has")


@scenario("namespace", "Namespace", racy=[r"^Event", "NamespaceContentRemaining", "NamespaceFinalizersRemaining"])
async def namespace_with_a_second_finalizer(s):
    namespace = await s.get("Namespace/$ns")
    api = s.client.resource("v1", "namespaces")
    await api.update({**namespace, "spec": {"finalizers": ["example.com/hold", "kubernetes"]}}, subresource="finalize")
    await s.create(pod("finished", metadata=HELD))
    await s.finish("Pod/finished")
    await s.delete("Namespace/$ns")
    await s.settle("waits for a pod's finalizer", after=10)
    await s.patch("Pod/finished", RELEASE, strategic=True)
    await s.settle("removes only its own finalizer", after=20)
    await api.update({**await s.get("Namespace/$ns"), "spec": {"finalizers": []}}, subresource="finalize")
    await s.settle("the namespace is gone")


@scenario("garbagecollector", "ConfigMap", racy=[*ROOT_CA, "^Event"])
async def references_before_discovery(s):
    """The collector learns of a new kind late, and then meets all of its objects at once."""

    def piece(name, *metadata):
        return {**config(name, *metadata), "kind": "Piece"}

    await define(s, "Piece")
    owner = await s.create(piece("owner"))
    await s.create(config("misnamed", owned_by({**owner, "metadata": {**owner["metadata"], "name": "other"}})))
    await s.create(config("kept", owned_by(owner)))
    for kind, name in itertools.product(("Secret", "Node", "ConfigMap"), "ab"):
        absent = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "uid": "$ns"}}
        dependent = await s.create(piece(f"{kind.lower()}-{name}", owned_by(absent)))
        await s.create(config(f"below-{kind.lower()}-{name}", owned_by(dependent)))

    async def are_collected():
        return {each["metadata"]["name"] for each in await s.list("ConfigMap")} <= {"kept", "kube-root-ca.crt"}

    await s.until("the dependents to be collected", are_collected)
    await s.settle("only the one with a correct reference is left")
