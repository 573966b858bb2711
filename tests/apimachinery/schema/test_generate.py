"""The committed schemas match the generator's output."""

import gzip

import orjson

from minik8s.apimachinery.schema import generate
from minik8s.apimachinery.schema.definitions import definition


def test_committed_definitions_match_the_generator_output() -> None:
    committed = orjson.loads(gzip.decompress((generate.HERE / "definitions.json.gz").read_bytes()))
    assert committed == orjson.loads(orjson.dumps(generate.generate()))


def test_go_type_information_appears_in_the_schema() -> None:
    container = definition("io.k8s.api.core.v1.Container").fields
    assert container["imagePullPolicy"].schema.go == "v1.PullPolicy"
    assert container["ports"].merge_key == "containerPort"
    assert container["ports"].schema.list_keys == ("containerPort", "protocol")
    assert container["env"].patch_strategies == ("merge",)
    assert (container["resources"].pointer, container["resources"].keep) == (False, True)
    assert container["restartPolicy"].pointer
    spec = definition("io.k8s.api.apps.v1.DeploymentSpec").fields
    assert spec["strategy"].patch_strategies == ("retainKeys",)
    assert (spec["replicas"].pointer, spec["replicas"].schema.bits) == (True, 32)
