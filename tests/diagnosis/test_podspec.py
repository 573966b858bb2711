import pytest

from minik8s.diagnosis.facts import podspec


@pytest.mark.parametrize("kind", ["initContainers", "containers", "ephemeralContainers"])
def test_pod_refers_only_to_the_sources_of_volumes_that_a_container_mounts(kind):
    volumes = [{"name": name, "configMap": {"name": name}} for name in ("used", "spare")]
    spec = {"volumes": volumes, "containers": [{"name": "plain"}]}
    spec[kind] = [{"name": "c", "volumeMounts": [{"name": "used", "mountPath": "/used"}]}]
    references = podspec.references({"metadata": {"namespace": "default"}, "spec": spec})
    assert [reference.used_by for reference in references] == ["volume used"]
