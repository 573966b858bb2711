"""Which workloads a restore waits for."""

import json
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock

import pytest

from minik8s.cluster import ClusterError, deadline
from minik8s.cluster.operations._phases import verify
from minik8s.cluster.operations.recovery import restored
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

BEFORE, STARTED, LATER = (f"2027-01-01T00:0{minute}:00Z" for minute in range(3))


def pod(container="old", *, node="node-1", exit_code=None, ready_changed=LATER):
    is_running = exit_code is None
    state = {"running" if is_running else "terminated": {"startedAt": STARTED, "exitCode": exit_code}}
    owner = {"kind": "ReplicaSet", "name": "web", "controller": True}
    return {
        "metadata": {"name": "web-1", "namespace": "shop", "ownerReferences": [owner]},
        "spec": {"nodeName": node},
        "status": {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": str(is_running), "lastTransitionTime": ready_changed}],
            "containerStatuses": [{"containerID": container, "state": state}],
        },
    }


@pytest.mark.parametrize(
    ("saved", "present", "replicas", "is_missing"),
    [
        pytest.param(pod(), [pod("new", node="node-2")], 1, False, id="replaced on another node"),
        pytest.param(pod(), [pod()], 1, True, id="ready only by its saved status"),
        pytest.param(pod(), [], 1, True, id="never created"),
        pytest.param(pod(), [], 0, False, id="scaled down since"),
        pytest.param(pod(node="far"), [], 1, False, id="on another machine"),
        pytest.param(pod(exit_code=143), [], 1, True, id="stopped by down"),
        pytest.param(pod(exit_code=143, ready_changed=BEFORE), [], 1, False, id="never ready"),
        pytest.param(pod(exit_code=1), [], 1, False, id="crashed"),
    ],
)
def test_the_first_start_names_what_did_not_return(tmp_path, monkeypatch, saved, present, replicas, is_missing):
    home = Home("demo", tmp_path)
    home.create()
    owner = {"metadata": {"name": "web", "namespace": "shop"}, "spec": {"replicas": replicas}}
    items = {"pods": present, "replicasets": [owner]}
    client = MagicMock()
    client.__aenter__.return_value.resource = lambda _, plural: SimpleNamespace(
        list=AsyncMock(return_value={"items": items.get(plural, [])})
    )
    monkeypatch.setattr(verify, "admin_client", lambda _: client)
    monkeypatch.setattr(verify, "probe_nodes", MagicMock())
    monkeypatch.setattr(deadline, "STALL_TIMEOUT", -1)
    values = {"/registry/pods/shop/web-1": json.dumps(saved).encode(), "/registry/pods/shop/corrupt": b"{"}
    restored.record(values, Spec("demo"), home)

    if is_missing:
        with pytest.raises(ClusterError, match="mk8s why replicaset/web -n shop"):
            restored.verify_recorded(home, Progress(quiet=True))
    else:
        restored.verify_recorded(home, Progress(quiet=True))
    assert not home.unverified_restore.exists()
