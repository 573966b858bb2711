"""The Docker adapter on Podman: the runtime tests that cover where Podman differs, and the translation to its API."""

import os
from functools import partial

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker import watcher
from minik8s.kubelet.cri.docker.purge import purge
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import ContainerState, Mount, NamespaceMode, SecurityContext
from tests.imagecommand import main as images
from tests.kubelet.cri import contract
from tests.kubelet.cri.conftest import Engine
from tests.podman import podman_service

pytestmark = [pytest.mark.root, pytest.mark.binary("busybox", "podman", "runc")]


@pytest.fixture(scope="module")
def engine(busybox):
    with podman_service() as service, pytest.MonkeyPatch.context() as patch:
        patch.setattr(watcher, "_LOG_SECONDS", 15.0)  # the tests read a log as soon as its container has exited
        endpoint = f"docker+{service}"
        assert images([f"--engine={endpoint}", "load", str(busybox)]) == 0
        yield Engine(endpoint, f"--engine={endpoint}", partial(purge, endpoint))


test_shared_namespaces = contract.test_containers_of_a_pod_share_ip_shared_memory_and_loopback
test_exit_event_and_log = contract.test_a_container_ends_with_its_exit_code_and_its_log_in_cri_format
test_stop = contract.test_stop_sends_sigterm_first_and_kills_what_ignores_it
test_security_context = contract.test_security_context_user_volumes_and_read_only_root_are_applied
test_resize = contract.test_limits_can_be_changed_while_a_container_runs
test_seccomp_and_propagation = contract.test_seccomp_profile_and_host_mounts_apply_to_the_container
test_keyrings_profile = contract.test_the_keyrings_profile_is_applied_and_allows_a_user_namespace
test_image_groups = contract.test_run_as_group_keeps_the_groups_that_the_image_gives_the_user
test_writable_layer = contract.test_the_writable_layer_is_measured_without_the_image_and_volumes
test_log_rotation = contract.test_log_rotation_loses_no_lines


async def test_host_network_pod_is_in_the_network_of_its_node(node):
    sandbox = await node.sandbox(network=NamespaceMode.NODE)
    assert await node.output(sandbox, "readlink /proc/self/ns/net") == os.readlink("/proc/self/ns/net")


async def test_failed_start_is_reported_as_an_exit(node):
    container = await node.create(await node.sandbox(), "", command=["/no-such-program"])
    with pytest.raises(RuntimeServiceError, match="no-such-program"):
        await node.runtime.start_container(container)
    status = await node.runtime.container_status(container)
    assert (status.state, status.reason) == (ContainerState.EXITED, "ContainerCannotRun")
    assert "no-such-program" in status.message


async def test_mounts_are_as_asked_for_unlike_in_podmans_docker_api(node, tmp_path):
    volume = tmp_path / "with,comma"
    (volume / "below").mkdir(parents=True)
    syscalls.mount("below", str(volume / "below"), "tmpfs", 0)
    try:
        (volume / "below" / "seen").touch()
        security = SecurityContext(readonly_rootfs=True, add_capabilities=["CHOWN"], drop_capabilities=["CHOWN"])
        container = await node.run(
            await node.sandbox(), "sleep 600", mounts=[Mount("/v", str(volume))], security=security
        )
        assert await node.shell(container, "ls /v/below; touch /tmp/x || echo read-only") == "seen\nread-only"
    finally:
        syscalls.umount(str(volume / "below"))
