"""Whom the registry admits, with the real Distribution behind it."""

import contextlib
import os
import shutil
import socket
import subprocess
import sys

import httpx
import pytest

from minik8s.util.linux.socketowners import SocketOwners
from tests.ports import free_port
from tests.waiting import eventually

needs_accounts = pytest.mark.root
needs_programs = pytest.mark.binary("docker-registry", "curl", "setpriv")


def request_as(user, port):
    become = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]
    curl = ["curl", "-qsi", "--noproxy", "*", "-XPOST", f"http://127.0.0.1:{port}/v2/shop/blobs/uploads/"]
    return subprocess.run([*become, *curl], capture_output=True, text=True, check=False).stdout


def answers(client, url):
    with contextlib.suppress(httpx.TransportError):
        return client.get(url).is_success
    return False


@contextlib.contextmanager
def registry(folder, *flags):
    port = free_port()
    options = [f"--program={shutil.which('docker-registry')}", f"--root-dir={folder}", f"--port={port}", *flags]
    with subprocess.Popen([sys.executable, "-m", "minik8s.addons.registry", *options]) as process:
        try:
            with httpx.Client(trust_env=False) as client:
                eventually(lambda: answers(client, f"http://127.0.0.1:{port}/v2/"), "it answers", 120)
            yield port
        finally:
            process.kill()


@needs_accounts
@needs_programs
def test_another_account_is_told_who_can_admit_it_and_distribution_ends_with_its_relay(tmp_path, monkeypatch):
    with registry(tmp_path) as port:
        assert "202 Accepted" in request_as(0, port)
        refusal = request_as(65534, port)
        assert "403 Forbidden" in refusal
        assert "mk8s up --open-registry" in refusal

    def has_ended():
        with socket.socket(socket.AF_UNIX) as client:
            return client.connect_ex("registry.sock") != 0

    monkeypatch.chdir(tmp_path)
    eventually(has_ended, "Distribution ends", 120)


@needs_accounts
@needs_programs
def test_an_open_registry_admits_another_account(tmp_path):
    with registry(tmp_path, "--admit-all") as port:
        assert "202 Accepted" in request_as(65534, port)


def test_only_a_socket_that_is_open_has_an_owner():
    with SocketOwners() as owners, socket.create_server(("127.0.0.1", 0)) as server:
        address = server.getsockname()
        with socket.create_connection(address) as client:
            ends = (client.getsockname(), address)
            assert owners.owner(*ends) == owners.own == os.geteuid()
            client.shutdown(socket.SHUT_WR)
            assert owners.owner(*ends) == owners.own
        assert owners.owner(*ends) is None, "the kernel shows a closed socket as root's"
        assert owners.owner(address, ("127.0.0.1", 1)) is None, "a listener does not stand in for a connection"
