"""An operator's ``config/`` folder in the layout that kubebuilder scaffolds."""

import pytest

from minik8s.cli.kustomize import builder
from tests.cli.kustomize.conftest import as_text, kubectl_builds, write

PROJECT = {
    "crd/kustomization.yaml": "resources: [bases/ovens.yaml]\npatches:\n# none yet\n",
    "crd/bases/ovens.yaml": """---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ovens.bakery.test}
spec: {group: bakery.test, names: {kind: Oven, plural: ovens}, scope: Namespaced}
""",
    "rbac/kustomization.yaml": "resources: [rbac.yaml]",
    "rbac/rbac.yaml": """
apiVersion: v1
kind: ServiceAccount
metadata: {name: manager, namespace: system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: manager}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: election}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: manager}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: manager}
subjects: [{kind: ServiceAccount, name: manager, namespace: system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: election}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: election}
subjects: [{kind: ServiceAccount, name: manager, namespace: system}]
""",
    "manager/kustomization.yaml": "resources: [manager.yaml]\nimages: [{name: controller, newName: bakery, newTag: v1}]",
    "manager/manager.yaml": """
apiVersion: v1
kind: Namespace
metadata: {name: system}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: manager, namespace: system}
spec:
  template:
    spec:
      serviceAccountName: manager
      containers: [{name: manager, image: "controller:latest", args: [--leader-elect]}]
      volumes: []
""",
    "default/metrics.yaml": "- {op: add, path: /spec/template/spec/containers/0/args/0, value: --metrics}",
    "default/kustomization.yaml": """
namespace: bakery-system
namePrefix: bakery-
patches: [{path: metrics.yaml, target: {kind: Deployment}}]
resources:
- ../crd
- ../rbac
- ../manager
""",
}
WITH_WEBHOOKS = PROJECT | {
    "crd/kustomization.yaml": "resources: [bases/ovens.yaml]\npatches: [{path: convert.yaml}]\nconfigurations: [c.yaml]",
    "crd/convert.yaml": """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ovens.bakery.test}
spec: {conversion: {strategy: Webhook, webhook: {clientConfig: {service: {name: hook, namespace: system}}}}}
""",
    "crd/c.yaml": """
nameReference:
- kind: Service
  version: v1
  fieldSpecs: [{kind: CustomResourceDefinition, path: spec/conversion/webhook/clientConfig/service/name}]
varReference: [{path: metadata/annotations}]
""",
    "webhook/kustomization.yaml": "resources: [webhook.yaml]",
    "webhook/webhook.yaml": """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: ovens}
webhooks: [{name: ovens.bakery.test, clientConfig: {service: {name: hook, namespace: system}}}]
---
apiVersion: v1
kind: Service
metadata: {name: hook, namespace: system}
""",
    "certmanager/kustomization.yaml": "resources: [certificate.yaml]\nconfigurations: [c.yaml]",
    "certmanager/c.yaml": """
nameReference:
- {kind: Issuer, group: cert-manager.io, fieldSpecs: [{kind: Certificate, path: spec/issuerRef/name}]}
""",
    "certmanager/certificate.yaml": """
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: own, namespace: system}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: serving, namespace: system}
spec: {dnsNames: [NAME.NAMESPACE.svc], issuerRef: {kind: Issuer, name: own}}
""",
    "default/kustomization.yaml": PROJECT["default/kustomization.yaml"]
    + "- ../webhook\n- ../certmanager\nreplacements:\n"
    + "".join(
        f"""
- source: {{kind: {source}, version: v1, name: {name}, fieldPath: .metadata.{field}}}
  targets:
  - select: {{kind: {target}}}
    fieldPaths: ['{path}']
    options: {{delimiter: '{delimiter}', index: {index}, create: true}}
"""
        for source, name, target, path, delimiter, fields in (
            ("Service", "hook", "Certificate", ".spec.dnsNames.0", ".", ("name", "namespace")),
            (
                "Certificate",
                "serving",
                "ValidatingWebhookConfiguration",
                ".metadata.annotations.[cert-manager.io/inject-ca-from]",
                "/",
                ("namespace", "name"),
            ),
        )
        for index, field in enumerate(fields)
    ),
}


def by_kind(folder, files):
    return {obj["kind"]: obj for obj in builder.build(str(write(folder, files) / "default"))}


def test_roles_are_bound_to_the_managers_service_account(tmp_path):
    built = by_kind(tmp_path, PROJECT)
    account = {"name": "bakery-manager", "namespace": "bakery-system"}
    assert built["ServiceAccount"]["metadata"] == account
    for binding, role in (("RoleBinding", "Role"), ("ClusterRoleBinding", "ClusterRole")):
        assert built[binding]["subjects"] == [{"kind": "ServiceAccount", **account}]
        assert built[binding]["roleRef"]["name"] == built[role]["metadata"]["name"]
    pod = built["Deployment"]["spec"]["template"]["spec"]
    assert pod["serviceAccountName"] == "bakery-manager"
    assert pod["containers"] == [{"name": "manager", "image": "bakery:v1", "args": ["--metrics", "--leader-elect"]}]


def test_webhooks_and_certificates_name_the_renamed_service(tmp_path):
    built = by_kind(tmp_path, WITH_WEBHOOKS)
    client = {"service": {"name": "bakery-hook", "namespace": "bakery-system"}}
    hooks = built["ValidatingWebhookConfiguration"]
    assert hooks["webhooks"][0]["clientConfig"] == client
    assert hooks["metadata"]["annotations"] == {"cert-manager.io/inject-ca-from": "bakery-system/bakery-serving"}
    assert built["CustomResourceDefinition"]["spec"]["conversion"]["webhook"]["clientConfig"] == client
    issuer = {"kind": "Issuer", "name": "bakery-own"}
    assert built["Certificate"]["spec"] == {"dnsNames": ["bakery-hook.bakery-system.svc"], "issuerRef": issuer}


@pytest.mark.binary("kubectl")
@pytest.mark.parametrize("files", [PROJECT, WITH_WEBHOOKS], ids=["plain", "webhooks"])
def test_kubebuilder_project_builds_the_same_as_with_kubectl(tmp_path, files):
    folder = write(tmp_path, files) / "default"
    assert as_text(builder.build(str(folder))) == as_text(kubectl_builds(folder))
