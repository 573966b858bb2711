"""Which containers need a node that can apply an AppArmor profile."""

import pytest

from minik8s.kubelet.cri import apparmor
from minik8s.kubelet.criapi import SecurityContext


@pytest.mark.parametrize(
    ("profile", "needed"), [("", False), ("unconfined", False), ("runtime/default", True), ("localhost/own", True)]
)
def test_every_profile_but_unconfined_must_be_applied(profile: str, needed: bool) -> None:
    assert apparmor.names_profile(SecurityContext(apparmor_profile=profile)) is needed
