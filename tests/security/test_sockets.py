"""What keeps sockets closed where no running cluster shows it, and that :mod:`.sockets` sees an open one."""

import os
import socket

import pytest
import yaml

from minik8s.cluster.planning.parts import REST, Process
from minik8s.cluster.processes.zygote import _without_insecure_port
from minik8s.net import listeners
from tests.e2e.running import ROOT
from tests.security import sockets


@pytest.mark.parametrize(("protocol", "kind"), [("tcp", socket.SOCK_STREAM), ("udp", socket.SOCK_DGRAM)])
def test_socket_on_all_addresses_is_found_and_refused(protocol, kind):
    with socket.socket(type=kind) as opened:
        opened.bind(("0.0.0.0", 0))
        if protocol == "tcp":
            opened.listen()
        port = opened.getsockname()[1]
        found = {each for each in sockets.listeners({os.getpid(): "proxy-node-1"}, os.getpid()) if each.port == port}
    assert sockets.Listener("proxy", protocol, sockets.OPEN, "0.0.0.0", port) in found
    with pytest.raises(AssertionError, match="open to other hosts"):
        sockets.check(found)


def test_compose_publishes_only_on_loopback():
    services = yaml.safe_load((ROOT / "docker-compose.yml").read_text())["services"].values()
    published = [port for service in services for port in service.get("ports", ())]
    assert published
    assert [port for port in published if not port.startswith("127.0.0.1:")] == []
    assert [service for service in services if service.get("network_mode") == "host"] == []


@pytest.mark.parametrize(("exit_code", "flags"), [(0, ("--port=0", "--v=1")), (1, ("--v=1",))])
def test_upstream_binary_that_knows_the_insecure_port_has_it_closed(tmp_path, exit_code, flags):
    program = tmp_path / "kube-scheduler"
    program.write_text(f'#!/bin/sh\n[ "$*" = "--port=0 --version" ] && exit {exit_code}\n')
    program.chmod(0o755)
    assert _without_insecure_port(Process("scheduler", "", ("--v=1",), REST, "", program=str(program))).flags == flags


@pytest.mark.linux
def test_socket_of_another_network_namespace_does_not_stand_for_the_same_address_here(monkeypatch):
    with socket.socket() as inherited:
        inherited.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        inherited.bind(("127.0.0.1", 0))  # as it does not listen, the address is free here
        address = inherited.getsockname()
        monkeypatch.setattr(listeners, "handed_over", lambda: [inherited])
        assert listeners.take_over(*address) == ([inherited], [address])


def test_upgrade_closes_the_socket_on_all_addresses_that_it_inherits(monkeypatch):
    with socket.create_server(("0.0.0.0", 0)) as inherited:
        port = inherited.getsockname()[1]
        monkeypatch.setattr(listeners, "handed_over", lambda: [inherited])
        assert listeners.take_over("0.0.0.0", port) == ([inherited], [])
        assert listeners.take_over("127.0.0.1,127.0.0.2", port) == ([], [("127.0.0.1", port), ("127.0.0.2", port)])
        assert inherited.fileno() == -1
