"""Tests for a default pod's privileges, and for the rejection of unsupported security settings."""

import os

import pytest

from minik8s.testing import Cluster
from tests.security.conftest import on_each_runtime
from tests.security.pods import pod

pytestmark = [pytest.mark.cluster, pytest.mark.root]

# Each step says what it could do; the last line is there in any case.
ATTEMPTS = """
grep ^Seccomp: /proc/self/status | cut -f2
(echo 1 > /proc/sys/vm/swappiness) 2>/dev/null && echo changed the kernel
(echo x > /proc/sysrq-trigger) 2>/dev/null && echo used the system request key
[ -n "$(ls /sys/firmware)" ] && echo saw the firmware
[ -n "$(head -c 1 /proc/timer_list 2>/dev/null)" ] && echo saw the timers
mount -t tmpfs none /tmp 2>/dev/null && echo mounted
mknod /dev/mine c MAJOR MINOR && (true < /dev/mine) 2>/dev/null && echo opened a device of the host
echo end
"""


@on_each_runtime
def test_default_pod_has_no_privileges_on_its_node(cluster: Cluster, namespace: str, image: str) -> None:
    device = os.stat("/dev/loop-control").st_rdev
    script = ATTEMPTS.replace("MAJOR", str(os.major(device))).replace("MINOR", str(os.minor(device)))
    unconfined = {"securityContext": {"seccompProfile": {"type": "Unconfined"}}}
    cluster.apply(
        pod(image, "plain", script),
        pod(image, "unconfined", "grep ^Seccomp: /proc/self/status | cut -f2", container=unconfined),
    )
    for name, said in (("plain", "2\nend\n"), ("unconfined", "0\n")):
        cluster.wait_for(f"pod/{name}", lambda found: found["status"]["phase"] == "Succeeded", timeout=60)
        assert cluster.logs(f"pod/{name}") == said


@pytest.mark.docker
@pytest.mark.cluster(runtime="docker")
def test_host_users_false_is_rejected_without_runtime_support(cluster: Cluster, namespace: str, image: str) -> None:
    cluster.apply(pod(image, "users", hostUsers=False))

    def refusals() -> list[str]:
        return [event["message"] for event in cluster.list("events") if event["reason"] == "FailedCreatePodSandBox"]

    said = "can't set `spec.hostUsers: false`, runtime does not support user namespaces"
    assert cluster.wait_until(refusals, timeout=60)[0] == f"Failed to create pod sandbox: {said}"


@on_each_runtime
def test_run_as_non_root_pod_does_not_run_as_root(cluster: Cluster, namespace: str, image: str) -> None:
    cluster.apply(pod(image, "root", container={"securityContext": {"runAsNonRoot": True}}))

    def refusal() -> str:
        return str(cluster.get("pod/root")["status"]["containerStatuses"][0]["state"]["waiting"]["message"])

    said = cluster.wait_until(refusal, timeout=60)
    assert said.startswith("container has runAsNonRoot and image will run as root (pod: ")
