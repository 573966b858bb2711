"""Objects stored by an earlier release can be read, listed and updated."""

import json
import uuid

from minik8s.etcd_raft.client import EtcdClient
from tests.apiserver.conftest import ANY_STORE, Api
from tests.apiserver.harness import ApiServer

pytestmark = [ANY_STORE]
LEASES = "/apis/coordination.k8s.io/v1/namespaces/{}/leases"


async def test_an_object_stored_with_a_removed_field_stays_usable(api: Api, server: ApiServer, namespace: str) -> None:
    """v1.33 kept ``strategy`` and ``preferredHolder`` of a Lease; since then their feature gate has to be on."""
    leases, metadata = LEASES.format(namespace), {
        "name": "old", "namespace": namespace, "uid": str(uuid.uuid4()), "creationTimestamp": "2026-01-01T00:00:00Z",
    }  # fmt: skip
    spec = {"holderIdentity": "me", "preferredHolder": "you", "strategy": "OldestEmulationVersion"}
    stored = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec}
    async with EtcdClient([server.store.url]) as store:
        await store.put(f"/registry/leases/{namespace}/old".encode(), json.dumps(stored).encode())
    assert [item["metadata"]["name"] for item in (await api.get(leases))["items"]] == ["old"]
    found = await api.get(f"{leases}/old")
    assert found["spec"]["holderIdentity"] == "me"
    changed = await api.call("PUT", f"{leases}/old", {**found, "spec": {**found["spec"], "holderIdentity": "them"}})
    assert changed["spec"] == {"holderIdentity": "them"}
    await api.call("DELETE", f"{leases}/old")


async def test_a_job_stored_with_a_null_template_timestamp_can_be_updated(
    api: Api, server: ApiServer, namespace: str
) -> None:
    """A Job's template is immutable, and that null is no longer written."""
    jobs = f"/apis/batch/v1/namespaces/{namespace}/jobs"
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}
    stored = await api.create(jobs, {"metadata": {"name": "old"}, "spec": {"template": template}})
    del stored["metadata"]["resourceVersion"]
    stored["spec"]["template"]["metadata"]["creationTimestamp"] = None
    async with EtcdClient([server.store.url]) as store:
        await store.put(f"/registry/jobs/{namespace}/old".encode(), json.dumps(stored, separators=(",", ":")).encode())
    assert (await api.get(f"{jobs}/old"))["spec"] == stored["spec"]
    changed = await api.patch(f"{jobs}/old", {"metadata": {"labels": {"a": "b"}}})
    assert changed["metadata"]["generation"] == 1
