"""A pod's connections behave as the machine's do, and a plain user's outlive an upgrade and leave nothing behind."""

import contextlib
import itertools
import os
import socket

import pytest

from tests.e2e import socket_table, socket_ways
from tests.e2e.socket_table import converse, drain, fill, read, reset
from tests.waiting import eventually

pytestmark = socket_ways.MARKS


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    """Yield a function that returns a deployment's site. Only the last one keeps running."""
    current = None
    with contextlib.ExitStack() as stack:

        def start(deployment):
            nonlocal current
            if current is None or current.deployment != deployment:
                current = None
                stack.close()
                current = stack.enter_context(socket_ways.site(deployment, tmp_path_factory.mktemp(deployment)))
            return current

        yield start


@pytest.mark.parametrize("deployment", socket_ways.DEPLOYMENTS)
def test_sockets_behave_as_on_the_machine(sites, deployment):
    sites(deployment).check(socket_table.QUICK)


def close_in_order(one, other):
    one.close()
    assert read(other) == "EOF"
    other.close()


def close_together(one, other):
    one.close()
    other.close()


def reset_with_data_under_way(one, other):
    one.sendall(b"data")
    other.sendall(b"data")
    reset(one)
    other.close()


def reset_after_half_close(one, other):
    one.shutdown(socket.SHUT_WR)
    assert read(other) == "EOF"
    reset(one)


def reset_unnoticed(one, other):
    reset(one)


def close_unnoticed(one, other):
    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_LINGER2, 1)  # its kernel forgets it after a second, not a minute
    one.close()


def test_relay_has_its_descriptors_back_after_10000_connections(sites):
    site = sites("rootless")
    descriptors = f"/proc/{site.running.record('published').pid}/fd"
    with site.outwards() as outwards, site.inwards() as inwards:
        before = len(os.listdir(descriptors))
        one_sided = [reset_after_half_close, reset_unnoticed, close_unnoticed]
        endings = [close_in_order, close_together, reset_with_data_under_way] * 800 + one_sided * 30
        for way, order, end in itertools.product((outwards, inwards), (1, -1), endings):
            end(*way.pair()[::order])
        for way, port in itertools.product((outwards, inwards), ["closed"] * 50 + ["deaf"] * 5):
            with way.open("client") as client:
                client.setblocking(False)
                client.connect_ex(way.address(port))
        socket_table.restore(inwards.listeners["deaf"])
        eventually(lambda: len(os.listdir(descriptors)) <= before, "the relay has closed them all", 120)


def test_connections_outlive_an_upgrade(sites):
    site = sites("rootless")
    with site.outwards() as outwards, site.inwards() as inwards:
        ways = (outwards, inwards)
        idle = [way.pair() for way in ways for _ in range(100)]  # more sockets than one message carries
        stalled = [(*ends, fill(ends[0])) for ends in (outwards.pair(), inwards.pair())]
        half_closed = [way.pair() for way in ways]
        for client, server in half_closed:
            client.shutdown(socket.SHUT_WR)
            assert read(server) == "EOF"
        caller = outwards.client(socket.SOCK_DGRAM)
        caller.sendto(b"call me", outwards.address("echo"))
        _, callers_address = outwards.echo.recvfrom(100)
        predecessor = site.running.record("published")

        site.running.mk8s("upgrade", "--name", site.running.name)

        assert not predecessor.alive
        assert {converse(*ends) for ends in [*idle, outwards.pair(), inwards.pair()]} == {"works"}
        assert [drain(*each) for each in stalled] == ["blocks, then whole"] * 2
        for client, server in half_closed:
            server.sendall(b"response")
            server.close()
            assert read(client) == "response EOF"
        outwards.echo.sendto(b"ring", callers_address)
        assert caller.recv(100) == b"ring"
