from pathlib import Path

import pytest

from minik8s.kubelet.container.failures import CREATE_CONFIG, ContainerFailure
from minik8s.kubelet.container.security import check_non_root, security_context
from minik8s.kubelet.cri import keyrings
from minik8s.kubelet.criapi import READONLY_PATHS, Image
from tests.kubelet.making import container, pod

PROFILES = Path("/var/lib/kubelet/seccomp")


def image(user: str) -> Image:
    return Image("sha256:1", [], [], 0, user)


def test_container_security_context_overrides_the_pods() -> None:
    own = container(
        securityContext={
            "runAsUser": 7,
            "readOnlyRootFilesystem": True,
            "allowPrivilegeEscalation": False,
            "capabilities": {"add": ["NET_ADMIN"], "drop": ["ALL"]},
        }
    )
    of = pod(own, securityContext={"runAsUser": 5, "runAsGroup": 6, "fsGroup": 9, "supplementalGroups": [8]})
    found = security_context(of, own, PROFILES)
    assert (found.run_as_user, found.run_as_group, found.supplemental_groups) == (7, 6, [9, 8])
    assert found.readonly_rootfs
    assert found.no_new_privs
    assert (found.add_capabilities, found.drop_capabilities) == (["NET_ADMIN"], ["ALL"])
    assert not found.privileged


def test_empty_security_context_adds_no_restrictions() -> None:
    found = security_context(pod(), container(), PROFILES)
    assert found.run_as_user is None
    assert not found.no_new_privs


@pytest.mark.parametrize(
    ("context", "user", "why"),
    [
        ({"runAsNonRoot": True}, "", "image will run as root"),
        ({"runAsNonRoot": True}, "0:0", "image will run as root"),
        ({"runAsNonRoot": True}, "000", "image will run as root"),
        ({"runAsNonRoot": True}, "www", "non-numeric user (www), cannot verify user is non-root"),
        ({"runAsNonRoot": True, "runAsUser": 0}, "1000", "runAsUser breaks non-root policy"),
    ],
)
def test_run_as_non_root_rejects_root_users(context: dict[str, object], user: str, why: str) -> None:
    own = container(securityContext=context)
    with pytest.raises(ContainerFailure) as raised:
        check_non_root(pod(own), own, image(user))
    assert raised.value.reason == CREATE_CONFIG
    assert why in raised.value.message


@pytest.mark.parametrize("user", ["1000", "1000:1000"])
def test_run_as_non_root_accepts_non_root_image_users(user: str) -> None:
    own = container(securityContext={"runAsNonRoot": True})
    check_non_root(pod(own), own, image(user))


def test_pod_run_as_user_makes_a_root_image_acceptable() -> None:
    check_non_root(pod(securityContext={"runAsNonRoot": True, "runAsUser": 1}), container(), image(""))


@pytest.mark.parametrize(
    ("of_pod", "of_container", "default", "profile"),
    [
        (None, None, True, "runtime/default"),
        (None, None, False, "unconfined"),
        (None, None, None, keyrings.NAME),
        ({"type": "Unconfined"}, None, None, "unconfined"),
        ({"type": "Unconfined"}, None, True, "unconfined"),
        ({"type": "Unconfined"}, {"type": "RuntimeDefault"}, False, "runtime/default"),
        (None, {"type": "Localhost", "localhostProfile": "team/a.json"}, True, f"localhost/{PROFILES}/team/a.json"),
    ],
)
def test_seccomp_profile_precedence_is_container_pod_node_default(
    of_pod: object, of_container: object, default: bool, profile: str
) -> None:
    own = container(securityContext={"seccompProfile": of_container})
    found = security_context(
        pod(own, securityContext={"seccompProfile": of_pod}), own, PROFILES, seccomp_default=default
    )
    assert found.seccomp_profile == profile


def test_a_pod_with_users_of_its_own_is_unconfined_by_default():
    assert security_context(pod(hostUsers=False), container(), PROFILES).seccomp_profile == "unconfined"


@pytest.mark.parametrize("name", ["../secret", "a/../../b", "/etc/passwd", ""])
def test_localhost_seccomp_profile_must_be_below_the_profile_directory(name: str) -> None:
    own = container(securityContext={"seccompProfile": {"type": "Localhost", "localhostProfile": name}})
    with pytest.raises(ContainerFailure, match="must be a path below"):
        security_context(pod(own), own, PROFILES)


def test_proc_paths_are_masked_unless_proc_mount_is_unmasked() -> None:
    found = security_context(pod(), container(), PROFILES)
    assert {"/proc/kcore", "/proc/interrupts", "/sys/firmware"} <= set(found.masked_paths)
    assert found.readonly_paths == list(READONLY_PATHS)
    found = security_context(pod(), container(securityContext={"procMount": "Unmasked"}), PROFILES)
    assert (found.masked_paths, found.readonly_paths) == ([], [])


@pytest.mark.parametrize("user", ["2147483648", "4294967296:0", "9" * 5000], ids=["too-large", "wraps", "huge"])
def test_run_as_non_root_refuses_an_image_whose_user_id_is_out_of_range(user: str) -> None:
    own = container(securityContext={"runAsNonRoot": True})
    check_non_root(pod(own), own, image("2147483647"))
    with pytest.raises(ContainerFailure, match="invalid user id"):
        check_non_root(pod(own), own, image(user))


def test_apparmor_annotation_ranks_between_the_containers_field_and_the_pods() -> None:
    own = container()
    of = pod(own, securityContext={"appArmorProfile": {"type": "RuntimeDefault"}})
    of["metadata"]["annotations"] = {"container.apparmor.security.beta.kubernetes.io/c": "unconfined"}
    assert security_context(of, own, PROFILES).apparmor_profile == "unconfined"
    own["securityContext"] = {"appArmorProfile": {"type": "Localhost", "localhostProfile": "mine"}}
    assert security_context(of, own, PROFILES).apparmor_profile == "localhost/mine"


@pytest.mark.parametrize("level", ["high", "s0:", "s0:c1,", "s10", "s0:c12345", "s0\n"])
def test_malformed_selinux_level_is_refused(level: str) -> None:
    bad = {"seLinuxOptions": {"level": level}}
    good = {"seLinuxOptions": {"level": "s0-s1:c0.c1023,c5"}}
    security_context(pod(securityContext=good), container(securityContext=good), PROFILES)
    for of_pod, own in ((bad, good), (good, bad)):
        with pytest.raises(ContainerFailure, match=r"seLinuxOptions\.level"):
            security_context(pod(securityContext=of_pod), container(securityContext=own), PROFILES)
