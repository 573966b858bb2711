"""Tests for forwarding host ports to node ports."""

import asyncio
import socket

import pytest

from minik8s.proxy.published.__main__ import Options, _parse_mappings, _relay, main, run
from tests.ports import free_ports
from tests.waiting import connected


@pytest.mark.parametrize("text", ["tcp:127.0.0.1:80", "sctp:127.0.0.1:80:10.0.0.1:80", "x"])
def test_malformed_publish_flag_is_rejected(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main([f"--publish={text}"])
    assert "is not like tcp:127.0.0.1:8080:10.64.0.11:30080" in capsys.readouterr().err


async def test_tcp_and_udp_are_relayed_to_the_first_reachable_target() -> None:
    tcp, udp, health, nobody = free_ports(4)

    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"tcp " + await reader.read(100))
        writer.close()

    server = await asyncio.start_server(echo, "127.0.0.1", 0)
    there = server.sockets[0].getsockname()[1]
    with (
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as node,
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client,
    ):
        node.bind(("127.0.0.1", 0))
        for one in (node, client):
            one.settimeout(30)
        ways = (
            ("tcp", "127.0.0.1", tcp, (("127.0.0.1", nobody), ("127.0.0.1", there)), 1),
            ("udp", "127.0.0.1", udp, (("127.0.0.1", node.getsockname()[1]),), 1),
        )
        running = asyncio.create_task(run(Options(ways=ways, secure_port=health)))
        try:
            _, writer = await connected("127.0.0.1", health)  # its health is served last
            writer.close()
            async with asyncio.timeout(30):
                reader, writer = await asyncio.open_connection("127.0.0.1", tcp)
                writer.write(b"hello")
                assert await reader.read() == b"tcp hello"
                writer.close()
                client.sendto(b"hello", ("127.0.0.1", udp))
                data, sender = await asyncio.to_thread(node.recvfrom, 100)
                node.sendto(b"udp " + data, sender)
                assert await asyncio.to_thread(client.recv, 100) == b"udp hello"
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
            server.close()


def test_balanced_targets_take_turns_before_the_fallback():
    [(protocol, _, _, targets, peers)] = _parse_mappings("tcp:127.0.0.1:80:10.0.0.1:80+10.0.0.2:80|10.0.0.9:80")
    balancer = _relay(protocol, targets, peers=peers)._balancer
    orders = ["".join(endpoint.ip[-1] for endpoint in balancer.choices("127.0.0.1")) for _ in range(3)]
    assert orders == ["129", "219", "129"]


def test_backends_follow_their_file_and_survive_its_replacement(tmp_path):
    file = tmp_path / "backends"
    balancer = _relay("tcp", [("0.0.0.0", 80)], str(file))._balancer

    def backends():
        return [endpoint.address for endpoint in balancer.choices("127.0.0.1")]

    file.write_text("127.0.0.2 127.0.0.3\n")
    assert backends() == ["127.0.0.2:80", "127.0.0.3:80"]
    file.write_text("127.0")
    assert len(backends()) == 2
    file.unlink()
    assert len(backends()) == 2
    file.write_text("\n")
    assert backends() == []
