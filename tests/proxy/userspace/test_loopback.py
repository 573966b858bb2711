"""Addresses on the loopback interface of a network namespace of its own."""

import subprocess

import pytest

from minik8s.proxy.userspace import loopback
from tests.proxy.netns import Network


def has(ip: str) -> bool:
    return ip in subprocess.run(["ip", "address", "show", "dev", "lo"], capture_output=True, text=True).stdout


@pytest.mark.root
@pytest.mark.binary("ip")
async def test_an_address_is_claimed_once_and_may_be_released_again() -> None:
    with Network() as network, network.inside("node"):
        assert await loopback.claim("10.96.0.10")
        assert not await loopback.claim("10.96.0.10")
        assert has("10.96.0.10")
        await loopback.release("10.96.0.10")
        assert not has("10.96.0.10")
        await loopback.release("10.96.0.10")  # as `--cleanup` does after another proxy, or after itself
