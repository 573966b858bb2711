"""Tests of each kustomization field in the built-in builder. The expected values come from kubectl 1.34."""

import pytest

from minik8s.cli.kustomize import builder, spec
from minik8s.cli.util.errors import CliError
from tests.cli.kustomize.conftest import build, write

RBAC = "rbac.authorization.k8s.io"


def obj(kind, name, namespace="", api_version="v1", **fields):
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def deployment(namespace="", **container):
    template = {"spec": {"containers": [{"name": "app", **container}]}}
    return obj("Deployment", "api", namespace, "apps/v1", spec={"template": template})


def container(built):
    return built["spec"]["template"]["spec"]["containers"][0]


def patched(folder, original, patch, **entry):
    return build(folder, {"patches": [{"path": "p.yaml", **entry}]}, original, p_yaml=patch)[0]


def test_namespace_moves_the_subjects_and_services_that_are_in_the_build(tmp_path):
    subjects = [
        {"kind": "ServiceAccount", "name": name, "namespace": "old"} for name in ("robot", "foreign", "default")
    ]
    hook = {"name": "h", "clientConfig": {"service": {"name": "hook", "namespace": "old"}}}
    _, binding, _, hooks = build(
        tmp_path,
        {"namespace": "new", "namePrefix": "x-"},
        obj("MutatingWebhookConfiguration", "hook", "", "admissionregistration.k8s.io/v1", webhooks=[hook]),
        obj("ClusterRoleBinding", "robot", "", f"{RBAC}/v1", subjects=subjects),
        obj("ServiceAccount", "robot", "old"),
        obj("Service", "hook", "old"),
    )
    assert binding["metadata"] == {"name": "x-robot"}
    moved = [(subject["name"], subject["namespace"]) for subject in binding["subjects"]]
    assert moved == [("x-robot", "new"), ("foreign", "old"), ("default", "new")]
    assert hooks["webhooks"][0]["clientConfig"]["service"] == {"name": "x-hook", "namespace": "new"}


def test_references_follow_only_known_fields_within_a_namespace(tmp_path):
    uses = {"envFrom": [{"secretRef": {"name": "key"}}]}
    secret, near, far, custom = build(
        tmp_path,
        {"secretGenerator": [{"name": "key", "namespace": "a", "literals": ["k=v"]}]},
        deployment("a", **uses),
        deployment("b", **uses),
        obj("Thing", "t", "a", "example.test/v1", spec={"secretName": "key"}),
    )
    assert secret["metadata"]["name"].startswith("key-")
    assert container(near)["envFrom"] == [{"secretRef": {"name": secret["metadata"]["name"]}}]
    assert container(far)["envFrom"] == uses["envFrom"]
    assert custom["spec"] == {"secretName": "key"}


def test_a_patch_puts_its_list_items_first_and_deletes_by_key(tmp_path):
    env = [{"name": name, "value": name} for name in "ABC"]
    change = [{"name": "C", "value": "c"}, {"name": "D"}, {"name": "A", "$patch": "delete"}]
    built = patched(tmp_path, deployment(env=env), deployment(env=change))
    assert container(built)["env"] == [{"name": "C", "value": "c"}, {"name": "D"}, {"name": "B", "value": "B"}]


def test_ports_merge_by_number_and_protocol(tmp_path):
    udp, tcp = ({"port": 53, "protocol": protocol} for protocol in ("UDP", "TCP"))
    service, patch = (obj("Service", "dns", spec={"ports": ports}) for ports in ([udp, tcp], [tcp | {"name": "t"}]))
    assert patched(tmp_path, service, patch)["spec"]["ports"] == [udp, tcp | {"name": "t"}]


def test_a_patched_scalar_keeps_the_quoting_of_the_original(tmp_path):
    built = patched(tmp_path, obj("Thing", "t", spec={"a": "1", "b": 1}), obj("Thing", "t", spec={"a": 2, "b": "2"}))
    assert built["spec"] == {"a": "2", "b": "2"}


def test_a_targeted_patch_renames_only_when_allowed(tmp_path):
    patch, target = obj("Deployment", "other", "elsewhere", "apps/v1"), {"kind": "Deploy.*"}
    assert patched(tmp_path, deployment("a"), patch, target=target)["metadata"] == {"name": "api", "namespace": "a"}
    renamed = patched(tmp_path, deployment("a"), patch, target=target, options={"allowNameChange": True})
    assert renamed["metadata"] == {"name": "other", "namespace": "a"}


def test_a_json_patch_may_replace_a_missing_field(tmp_path):
    patch = [{"op": "replace", "path": "/spec/replicas", "value": 4}]
    assert patched(tmp_path, deployment(), patch, target={"name": "api"})["spec"]["replicas"] == 4


@pytest.mark.parametrize(
    ("image", "entry", "expected"),
    [
        ("app:1", {"name": "app:1", "newName": "b"}, "b:1"),
        ("r.test:5000/app@sha256:a", {"name": ".*/app", "newtag": "2"}, "r.test:5000/app:2"),
        ("app:1", {"name": "app", "newTag": "2", "digest": "sha256:b"}, "app:2@sha256:b"),
        ("apps:1", {"name": "app", "newTag": "2"}, "apps:1"),
    ],
)
def test_images_entry_rewrites_name_tag_and_digest(tmp_path, image, entry, expected):
    assert container(build(tmp_path, {"images": [entry]}, deployment(image=image))[0])["image"] == expected


def test_labels_reach_the_selectors_of_built_in_kinds_only(tmp_path):
    selector = {"podSelector": {"matchLabels": {"a": "b"}}}
    custom, policy = build(
        tmp_path,
        {"labels": [{"pairs": {"c": "d"}, "includeSelectors": True}]},
        obj("NetworkPolicy", "p", "", "networking.k8s.io/v1", spec={"podSelector": {}, "egress": [{"to": [selector]}]}),
        obj("NetworkPolicy", "p", "", "example.test/v1", spec=selector),
    )
    assert custom["spec"] == selector
    both = {"podSelector": {"matchLabels": {"a": "b", "c": "d"}}}
    assert policy["spec"] == {"podSelector": {}, "egress": [{"to": [both]}]}


def test_a_generator_merges_into_its_base(tmp_path):
    base = {"name": "c", "envs": ["a.env"], "options": {"labels": {"a": "b"}}}
    overlay = {"name": "c", "behavior": "merge", "literals": ["B='3'"], "options": {"labels": {"c": "d"}}}
    files = {"base/kustomization.yaml": {"configMapGenerator": [base], "namePrefix": "x-"}}
    write(tmp_path, files | {"base/a.env": "\ufeffA=é \r\n# note\r\nB=2\r\nC"})
    options = {"immutable": True, "disableNameSuffixHash": True}
    [built] = build(tmp_path, {"resources": ["base"], "configMapGenerator": [overlay], "generatorOptions": options})
    assert built["metadata"] == {"name": "x-c", "labels": {"a": "b", "c": "d"}}
    assert (built["data"], built["immutable"]) == ({"A": "é ", "B": "3", "C": ""}, True)


def test_empty_generated_objects_have_kustomizes_hashes(tmp_path):
    built = build(tmp_path, {"configMapGenerator": [{"name": "g"}], "secretGenerator": [{"name": "g"}]})
    assert [one["metadata"]["name"] for one in built] == ["g-6ct58987ht", "g-46f8b28mk5"]


def test_resources_are_read_as_yaml_1_2(tmp_path):
    text = "kind: Thing\nmetadata:\n  name: t\n  annotations: {v: 1.10}\nspec:\n"
    text += "  a: yes\n  on: 0755\n  c: 1e3\n  d: 2024-01-01\n  e: 1234e567\n  f: {g: }\n  h:\n"
    [built] = build(tmp_path, {}, text)
    assert built["metadata"]["annotations"] == {"v": "1.10"}
    expected = {
        "a": "yes",
        "on": 493,
        "c": 1000,
        "d": "2024-01-01T00:00:00Z",
        "e": "1234e567",
        "f": {"g": ""},
        "h": None,
    }
    assert built["spec"] == expected


@pytest.mark.parametrize(
    ("block", "expected"),
    [(">\n a\n b\n\n c", "a b\nc\n"), (">\n a\n   b\n c", "a\n\n  b\nc\n"), ("|\n a\n   b\n c", "a\n  b\nc\n")],
)
def test_folded_block_gains_a_blank_line_before_an_indented_line(tmp_path, block, expected):
    assert build(tmp_path, {}, f"kind: A\nmetadata: {{name: a}}\ntext: {block}\n")[0]["text"] == expected


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_saved_on_windows_give_the_same_objects(tmp_path, encoding):
    files = {
        "kustomization.yaml": "resources:\n- a.yaml\npatches:\n- path: p.json\n  target: {name: a}",
        "a.yaml": "kind: A\nmetadata: {name: a}\ntext: |\n  é\n---\nkind: B\nmetadata: {name: b}",
        "p.json": '[\n{"op": "add", "path": "/n", "value": 1}\n]',
    }
    write(tmp_path, {name: text.replace("\n", "\r\n").encode(encoding) for name, text in files.items()})
    assert builder.build(str(tmp_path)) == [
        {"kind": "A", "metadata": {"name": "a"}, "text": "é\n", "n": 1},
        {"kind": "B", "metadata": {"name": "b"}},
    ]


def test_component_transforms_the_including_kustomizations_resources(tmp_path):
    write(tmp_path, {"more/kustomization.yaml": {"kind": "Component", "replicas": [{"name": "api", "count": 3}]}})
    assert build(tmp_path, {"components": ["more"]}, deployment())[0]["spec"]["replicas"] == 3


def test_local_config_feeds_replacements_and_is_left_out(tmp_path):
    settings = obj("ConfigMap", "settings", data={"tag": "7"})
    settings["metadata"]["annotations"] = {"config.kubernetes.io/local-config": "true"}
    target = {"select": {"name": "api"}, "fieldPaths": ["spec.template.spec.containers.[name=app].image"]}
    target["options"] = {"delimiter": ":", "index": 1}
    replacement = {"source": {"name": "settings", "fieldPath": "data.tag"}, "targets": [target]}
    assert build(tmp_path, {"replacements": [replacement]}, settings, deployment(image="a:1")) == [
        deployment(image="a:7")
    ]


@pytest.mark.parametrize(
    ("text", "feature"),
    [
        *[(f"{field}: [x]", f"'{field}'") for field in sorted(spec.UNSUPPORTED)],
        ("resources: [https://example.test/a.yaml]", "remote files"),
        ("components: ['git@example.test:a/b']", "remote files"),
    ],
)
def test_unsupported_feature_error_names_the_feature_and_the_fix(tmp_path, text, feature):
    with pytest.raises(CliError, match=f"does not support {feature}.*put kubectl .* or kustomize on the PATH"):
        build(tmp_path, text)


def test_empty_unsupported_field_is_accepted(tmp_path):
    assert build(tmp_path, "resources: [all.yaml]\nvars:\ncrds: []", deployment()) == [deployment()]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "kustomization.yaml is empty"),
        ("- a", "line 1: expected a mapping, found a list"),
        ("namespace: a\nresources: [", r"kustomization.yaml: line \d+: "),
        ("namespace: a\n---\nnamePrefix: b", "line 2: a second YAML document"),
        ("images:\n- name: a\n  newTag: 1.10", r"line 3: images\[0\].newTag: expected a string, found a number"),
        ("secretGenerator:\n- name: a\n  literal: [a=b]", r'line 3: .*unknown field "literal"'),
        ("secretGenerator: [{name: a, literals: [a]}]", "invalid literal source 'a'"),
        ("secretGenerator: [{name: a, literals: [a=1, a=2]}]", "repeats the key 'a'"),
        ("secretGenerator: [{name: a, behavior: merge}]", "does not exist; cannot merge"),
        ("secretGenerator: [{name: a, files: [../secret]}]", "security; file .* is not in or below"),
        ("resources: [all.yaml, all.yaml]", "already registered id: Deployment.v1.apps/api"),
        ("resources: [absent.yaml]", "'absent.yaml': no such file"),
        ('resources: ["a\\0"]', "not a valid file name"),
        ("resources: [.]", "cycle detected"),
        ("resources: [all.yaml]\nreplicas: [{name: apl, count: 1}]", r"replicas\[0\]: no resource with the name 'apl'"),
        ("resources: [all.yaml]\nimages: [{name: (}]", "invalid regular expression"),
        ("patches: [{patch: 'a: [b'}]", r"patches\[0\]: the inline patch: line"),
        ("patches: [{patch: '{kind: A, metadata: {name: b}}'}]", "no resource matches"),
        ("patches: [{patch: '[{op: remove, path: /a}]', target: {}}]", "must be JSON"),
    ],
)
def test_an_invalid_kustomization_is_an_error_that_names_the_cause(tmp_path, text, message):
    with pytest.raises(CliError, match=message):
        build(tmp_path, text, deployment())


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("metadata: {name: a}", "line 1: missing kind"),
        ("kind: A\nmetadata: {name: a}\n---\nkind: B", "line [34]: missing metadata.name"),
        ("kind: A\nkind: B", "line 2: duplicate key 'kind'"),
        ("kind: A\ndata: {80: a}", "line 1: .*unquoted key '80'"),
        ("- a", "line 1: expected a mapping"),
    ],
)
def test_an_invalid_resource_is_an_error_with_its_file_and_line(tmp_path, text, message):
    with pytest.raises(CliError, match=f"all.yaml: {message}"):
        build(tmp_path, {}, text)
