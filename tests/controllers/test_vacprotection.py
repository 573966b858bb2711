"""The finalizer of a VolumeAttributesClass."""

import pytest

from minik8s.apimachinery import meta


@pytest.mark.simulation(nodes=1)
def test_deleted_class_stays_while_a_claim_or_a_volume_names_it(simulated_cluster):
    run, resource = simulated_cluster.run, simulated_cluster.client.resource
    classes = resource("storage.k8s.io/v1", "volumeattributesclasses")
    claims, volumes = resource("v1", "persistentvolumeclaims"), resource("v1", "persistentvolumes")

    def using(name, **spec):
        return {
            "metadata": {"name": "a"},
            "spec": {"accessModes": ["ReadWriteOnce"], "volumeAttributesClassName": name, **spec},
        }

    def remaining():
        simulated_cluster.sleep(1)
        return [meta.name(item) for item in run(classes.list())["items"]]

    for name in ("gold", "silver", "unused"):
        run(classes.create({"metadata": {"name": name}, "driverName": "a.example", "parameters": {"iops": "1"}}))
    run(claims.create(using("gold", resources={"requests": {"storage": "1Gi"}}), "default"))
    run(volumes.create(using("silver", capacity={"storage": "1Gi"}, csi={"driver": "a.example", "volumeHandle": "a"})))
    assert len(remaining()) == 3
    run(classes.delete_collection())
    assert remaining() == ["gold", "silver"]
    run(claims.delete("a", "default"))
    assert remaining() == ["silver"]
    run(volumes.delete("a"))
    assert remaining() == []
