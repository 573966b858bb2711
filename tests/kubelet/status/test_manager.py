import asyncio

from minik8s.kubelet.status.manager import StatusManager, status_patch
from tests.kubelet.making import pod
from tests.waiting import eventually_async


def test_equal_statuses_need_no_patch() -> None:
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    assert status_patch(status, dict(status)) == {}


def test_only_the_conditions_that_changed_are_sent() -> None:
    old = {"conditions": [{"type": "Ready", "status": "False", "reason": "X"}, {"type": "Other", "status": "True"}]}
    new = {"conditions": [{"type": "Ready", "status": "True"}, {"type": "Other", "status": "True"}]}
    assert status_patch(old, new) == {"conditions": [{"reason": None, "type": "Ready", "status": "True"}]}


def test_patch_deletes_removed_fields_and_entries() -> None:
    old = {"podIPs": [{"ip": "1"}, {"ip": "2"}], "reason": "x"}
    new = {"podIPs": [{"ip": "1"}]}
    assert status_patch(old, new) == {"podIPs": [{"$patch": "delete", "ip": "2"}], "reason": None}


def test_container_statuses_are_sent_whole() -> None:
    old = {"containerStatuses": [{"name": "a", "ready": False}, {"name": "b", "ready": True}]}
    new = {"containerStatuses": [{"name": "a", "ready": True}, {"name": "b", "ready": True}]}
    assert status_patch(old, new) == new


def test_reordered_conditions_need_no_patch() -> None:
    ready, scheduled = {"type": "Ready", "status": "True"}, {"type": "PodScheduled", "status": "True"}
    assert status_patch({"conditions": [ready, scheduled]}, {"conditions": [scheduled, ready]}) == {}


class SlowPods:
    """A pods client that records its calls, and holds the responses to patches until ``respond`` is set."""

    def __init__(self):
        self.calls = []
        self.respond = asyncio.Event()

    def resource(self, api_version, plural):
        return self

    async def patch(self, name, body, namespace, **options):
        self.calls.append(body["status"]["phase"])
        await self.respond.wait()
        return body

    async def delete(self, name, namespace, **options):
        self.calls.append("delete")


async def test_final_status_is_sent_before_the_deletion_while_an_earlier_patch_is_in_flight() -> None:
    server, web = SlowPods(), pod()
    manager = StatusManager(server)
    task = asyncio.create_task(manager.run())
    try:
        manager.set(web, {"phase": "Running"})
        await eventually_async(lambda: server.calls, "the first patch")
        manager.set(web, {"phase": "Failed"})
        manager.delete_pod(web)
        server.respond.set()
        await eventually_async(lambda: "delete" in server.calls, "the deletion")
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    assert server.calls == ["Running", "Failed", "delete"]


def test_totals_that_an_older_server_drops_are_sent_only_with_another_change() -> None:
    totals = {"resources": {}, "allocatedResources": {"cpu": "1"}}
    assert status_patch({"phase": "Running"}, {"phase": "Running", **totals}) == {}
    assert status_patch({"phase": "Pending"}, {"phase": "Running", **totals}) == {"phase": "Running", **totals}
