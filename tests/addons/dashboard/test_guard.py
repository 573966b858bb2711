"""The ticket works only for the user who runs the dashboard, on Linux and elsewhere."""

import os
import socket

import pytest
from starlette.requests import HTTPConnection

from minik8s.cli.dashboard.guard import Guard
from minik8s.util.host import system


@pytest.mark.parametrize("is_linux", [pytest.param(True, marks=pytest.mark.linux), False])
def test_ticket_needs_a_connection_of_the_same_user(is_linux, monkeypatch):
    monkeypatch.setattr(system, "LINUX", is_linux)
    guard = Guard()
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        ends = {"client": client.getsockname(), "server": server.getsockname()}
        connection = HTTPConnection({"type": "http", "headers": [(b"host", b"127.0.0.1")], **ends})
        other_user = os.geteuid() + 1
        with monkeypatch.context() as patch:
            patch.setattr(os, "geteuid", lambda: other_user)
            assert not guard.redeems(connection, guard.ticket)
        assert guard.redeems(connection, guard.ticket)
        assert not guard.redeems(connection, guard.ticket)
