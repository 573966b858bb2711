"""A port that cannot be had is explained by its real cause."""

import os
import socket
import subprocess
import sys

import pytest

from minik8s.cluster.host.networking import ports


@pytest.mark.parametrize(("protocol", "kind"), [("tcp", socket.SOCK_STREAM), ("udp", socket.SOCK_DGRAM)])
def test_a_busy_port_names_its_process(protocol, kind):
    with socket.socket(type=kind) as server:
        server.bind(("127.0.0.1", 0))
        if protocol == "tcp":
            server.listen()
        obstacle = ports.obstacle(server.getsockname()[1], "127.0.0.1", protocol)
    assert obstacle.cause.startswith("is in use by ")
    assert obstacle.cause.endswith(f"(pid {os.getpid()})")


@pytest.mark.root
@pytest.mark.binary("unshare", "ip", "setpriv")
def test_a_low_port_and_a_foreign_address_are_not_said_to_be_in_use():
    program = """from minik8s.cluster.host.networking import ports
print(*ports.obstacle(80), sep="\\n")
print(ports.obstacle(53, "127.0.0.1", "udp").cause)
print(ports.obstacle(8080, "192.0.2.1").cause)
print(ports.is_in_use(80), ports.obstacle(8080))"""
    script = 'ip link set lo up; exec setpriv --bounding-set=-net_bind_service "$@"'
    command = ["unshare", "--net", "sh", "-ec", script, "sh", sys.executable, "-c", program]
    cause, remedy, udp, foreign, rest = subprocess.check_output(command, text=True).splitlines()
    assert cause == udp == "needs root, as all ports below 1024 do"
    assert "sysctl -w net.ipv4.ip_unprivileged_port_start=80" in remedy
    assert foreign == "is on 192.0.2.1, which this machine does not have"
    assert rest == "False None"
