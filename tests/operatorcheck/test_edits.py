"""Edits come from a sample's values and its schema."""

import pytest

from minik8s.operatorcheck.edits import edits, schema_of
from minik8s.operatorcheck.steps import single_edits

BOOLEAN = {"type": "boolean"}
STRING = {"type": "string"}


def of_object(*required, **properties):
    return {"type": "object", "properties": properties, "required": list(required)}


def widget(spec):
    return {"apiVersion": "x.io/v2", "kind": "Widget", "metadata": {"name": "a"}, "spec": spec}


def edited(spec, *required, **properties):
    return list(map(str, edits(widget(spec), of_object(spec=of_object(*required, **properties)))))


def test_replicas_come_first_then_an_image_then_text_and_references_are_spared():
    spec = {"secretName": "s", "message": "hi", "pods": [{"image": "r:5/a", "size": 2}], "replicas": 1, "port": 80}
    assert edited(spec) == [
        "spec.replicas = 2",
        "spec.pods[0].size = 3",
        'spec.pods[0].image = "r:5/a:updated"',
        'spec.message = "hi-updated"',
        "spec.pods[0].size = 1",
    ]


def test_a_count_stays_within_its_bounds_and_starts_from_its_default():
    assert edited({"size": 3}, "size", size={"type": "integer", "minimum": 3, "maximum": 3}) == []
    assert edited({}, size={"type": "integer", "default": 3}) == ["spec.size = 4", "spec.size = 2"]


def test_booleans_and_enums_are_switched_away_from_their_defaults():
    mode = {"type": "string", "enum": ["Fast", "Safe"], "default": "Safe"}
    assert edited({}, tls={**BOOLEAN, "default": True}, mode=mode) == ["spec.tls = false", 'spec.mode = "Fast"']


def test_optional_fields_are_added_and_removed_but_no_name_is_invented():
    labels = {"type": "object", "additionalProperties": STRING}
    properties = {"host": STRING, "user": STRING, "secretName": STRING, "podLabels": labels}
    properties |= {"metrics": of_object(enabled=BOOLEAN), "backup": of_object("bucket", bucket=STRING, on=BOOLEAN)}
    assert edited({"host": "h", "user": "u"}, "host", **properties) == [
        'spec.metrics = {"enabled":true}',
        'spec.podLabels = {"minik8s.io/updated":"true"}',
        "spec.user removed",
    ]


def test_a_request_shrinks_a_limit_grows_and_a_volume_only_grows():
    found = edits(widget({"requests": {"cpu": "100m", "storage": "1Gi"}, "limits": {"memory": "64Mi"}}), {})
    assert [(edit.new, edit.is_reversible) for edit in found] == [("50m", True), ("2Gi", False), ("128Mi", True)]


def test_every_edit_changes_the_sample_and_its_inverse_restores_it():
    item = of_object(image=STRING, debug=BOOLEAN)
    schema = of_object(spec=of_object(pods={"type": "array", "items": item}, metrics=of_object(enabled=BOOLEAN)))
    sample = widget({"pods": [{"image": "a"}], "replicas": 2})
    found = edits(sample, schema)
    assert {edit.sort for edit in found} == {"scale up", "scale down", "image", "switch", "remove"}
    for edit in found:
        assert edit.applied_to(sample) != sample
        assert edit.inverse().applied_to(edit.applied_to(sample)) == sample


def test_the_schema_is_that_of_the_samples_version():
    versions = [{"name": name, "schema": {"openAPIV3Schema": {"title": name}}} for name in ("v1", "v2")]
    spec = {"group": "x.io", "names": {"kind": "Widget"}, "versions": versions}
    assert schema_of(widget({}), [{"kind": "CustomResourceDefinition", "spec": spec}]) == {"title": "v2"}


@pytest.mark.parametrize("junk", [1, "a", [1], {"properties": [1], "required": 1, "enum": 1, "maximum": "a"}])
def test_a_malformed_schema_is_left_for_the_api_server_to_refuse(junk):
    assert edits(widget({"size": 1}), {"properties": {"spec": junk}})[0].new == 2


def test_an_absent_image_and_absent_variables_are_set_and_a_tag_is_changed():
    variables = {"type": "array", "items": of_object(name=STRING, value=STRING)}
    assert edited({"proxyImage": {"tag": "1"}}, image=STRING, env=variables) == [
        'spec.proxyImage.tag = "1-updated"',
        'spec.image = "registry.example/updated:1.0.0"',
        'spec.env = [{"name":"MINIK8S_UPDATED","value":"true"}]',
    ]


def test_each_field_of_the_spec_is_checked_before_any_is_twice():
    sample = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a"}}
    sample["spec"] = {"options": {f"flag{number}": True for number in range(30)}, "tls": {"server": {"on": True}}}
    fields = [edit.field for _, edit in single_edits([sample], [])]
    assert fields[:2] == ["spec.options.flag0", "spec.tls.server.on"]


def test_a_toleration_a_node_selector_and_a_port_are_set():
    tolerations = {"type": "array", "items": of_object(key=STRING, operator=STRING)}
    selector = {"type": "object", "additionalProperties": STRING}
    port = {"type": "integer", "default": 80}
    assert edited({}, workerTolerations=tolerations, nodeSelector=selector, port=port, nodePort=port) == [
        'spec.workerTolerations = [{"key":"minik8s.io/updated","operator":"Exists"}]',
        "spec.port = 18080",
        'spec.nodeSelector = {"kubernetes.io/os":"linux"}',
    ]


def test_a_text_of_several_lines_gets_another_line_break_which_any_format_allows():
    [edit] = edits(widget({"settings": '{\n"a": 1}'}), {})
    assert (edit.new, str(edit)) == ('{\n"a": 1}\n', "spec.settings with a line break added")
