"""The peer transport when a connection breaks."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

from minik8s.etcd_raft.raft.messages import Message, MessageType
from minik8s.etcd_raft.server.peers import Transport
from minik8s.etcd_raft.tlsinfo import TLS


class Closed:
    """A fake uvloop writer whose connection has closed before its reader noticed."""

    transport = SimpleNamespace(get_write_buffer_size=lambda: 0)

    def is_closing(self) -> bool:
        return True

    def write(self, data: bytes) -> None:
        raise RuntimeError("unable to perform operation on <TCPTransport closed=True>; the handler is closed")


async def test_sending_on_a_just_closed_connection_does_not_crash_the_member(tmp_path: Path) -> None:
    """The peer is reported unreachable and the member continues."""
    reports: list[Message] = []
    transport = Transport(id=1, cluster=lambda: 7, tls=TLS(), folder=tmp_path)
    transport.deliver = reports.append
    transport.set_peers({2: ["http://127.0.0.1:1"]})
    closed: Any = Closed()
    transport.peers[2]._writer = closed
    transport.send([Message(MessageType.HEARTBEAT, to=2, sender=1)])
    assert [(report.type, report.sender) for report in reports] == [(MessageType.UNREACHABLE, 2)]
    await transport.close()
