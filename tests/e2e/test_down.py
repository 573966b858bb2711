"""`mk8s down` stops pods gracefully, and leaves no secret on the disk."""

import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cluster.operations.lifecycle.down import mounts_below
from tests.e2e.running import Running
from tests.waiting import eventually

pytestmark = [pytest.mark.root, pytest.mark.long]

FLUSHES = "trap 'echo flushed >> /data/db; exit' TERM; cat /secret/key >> /data/db; sleep 600 & wait"
IGNORES = "trap 'echo ignored >> /data/stubborn' TERM; echo started >> /data/stubborn; while :; do sleep 0.2; done"


def manifest(folder: Path) -> Path:
    def pod(name: str, script: str, grace: int) -> dict:
        container = {
            "name": name,
            "image": "mk8s.local/host",
            "command": ["sh", "-c", script],
            "lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", f"echo preStop >> /data/{name}"]}}},
            "volumeMounts": [{"name": "data", "mountPath": "/data"}, {"name": "secret", "mountPath": "/secret"}],
        }
        volumes = [
            {"name": "data", "hostPath": {"path": str(folder)}},
            {"name": "secret", "secret": {"secretName": "s"}},
        ]
        spec = {"terminationGracePeriodSeconds": grace, "containers": [container], "volumes": volumes}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}

    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "stringData": {"key": "hunter2\n"}}
    items = [secret, pod("db", FLUSHES, 600), pod("stubborn", IGNORES, 600)]
    (folder / "pods.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return folder / "pods.json"


def words(file: Path) -> list[str]:
    return file.read_text().split() if file.exists() else []


def test_down_is_graceful_and_bounded_and_ctrl_c_skips_the_wait(mine: Running, tmp_path: Path) -> None:
    data = tmp_path / "data"
    data.mkdir()
    mine.up("-f", str(manifest(data)))
    eventually(lambda: words(data / "db") and words(data / "stubborn"), "both pods have started")
    mounts = " ".join(mounts_below(mine.home.path))
    assert mounts.count("kubernetes.io~secret") == mounts.count("kubernetes.io~projected") == 2
    older = mine.home.node("node-1") / "pods/of-an-older-release/volumes/kubernetes.io~secret/s"
    older.mkdir(parents=True)
    (older / "key").write_text("hunter2")

    command = [sys.executable, "-m", "minik8s", "down", "--name", mine.name, "--grace-period=10m"]
    options = {"env": mine.environment, "stdout": subprocess.PIPE, "text": True}
    # A shell starts background jobs with SIGINT ignored.
    with subprocess.Popen(command, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL), **options) as down:
        eventually(lambda: "flushed" in words(data / "db"), "the database has flushed")
        assert "waiting for 2 pods to stop" in down.stdout.readline()
        down.send_signal(signal.SIGINT)
        assert "interrupted: killing the remaining pods" in down.stdout.read()
    assert down.returncode == 0
    assert words(data / "db") == ["hunter2", "preStop", "flushed"]
    assert mounts_below(mine.home.path) == []
    assert list(mine.home.path.glob("nodes/*/pods/*/volumes/*/*")) == []

    mine.up()
    eventually(lambda: words(data / "db").count("hunter2") == 2, "the database has started again")
    eventually(lambda: words(data / "stubborn").count("started") == 2, "so has the other pod")
    mine.kubectl("delete", "pod", "db")
    assert "killed 1 pod that did not exit in time: default/stubborn" in mine.down("--grace-period=1s").stdout
