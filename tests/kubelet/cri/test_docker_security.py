import pytest

from minik8s.kubelet.cri.docker.objects import security_options
from minik8s.kubelet.criapi import SecurityContext


@pytest.mark.parametrize(
    ("profile", "expected"),
    [("", []), ("runtime/default", []), ("unconfined", ["apparmor=unconfined"]), ("localhost/own", ["apparmor=own"])],
)
def test_apparmor_profile_is_passed_to_the_engine(profile: str, expected: list[str]) -> None:
    options = security_options(SecurityContext(apparmor_profile=profile))
    assert [option for option in options if option.startswith("apparmor=")] == expected
