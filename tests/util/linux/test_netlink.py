"""How a dump ends, with the kernel's replies scripted."""

import errno
import struct

import pytest

from minik8s.util.linux.netlink import DUMP, Netlink

DATA, DONE, INTERRUPTED = 16, 3, 0x10
END = (DONE, 0, struct.pack("=i", 0))


class Kernel:
    """Answers each request with the next list of (type, flags, body), and repeats the last."""

    def __init__(self, dumps):
        self._dumps = list(dumps)

    def send(self, request):
        sequence = struct.unpack_from("=I", request, 8)[0]
        dump = self._dumps.pop(0) if len(self._dumps) > 1 else self._dumps[0]
        self._replies = [
            struct.pack("=IHHII", 16 + len(body), kind, flags, sequence, 0) + body for kind, flags, body in dump
        ]

    def recv(self, size):
        return self._replies.pop(0)


def dump(*dumps):
    netlink = Netlink.__new__(Netlink)
    netlink._socket = Kernel(dumps)
    netlink._sequence = 0
    return netlink._request(DATA, DUMP, b"", "list links")


@pytest.mark.parametrize(
    "torn", [[(DATA, INTERRUPTED, b"torn"), END], [(DATA, 0, b"torn"), (DONE, INTERRUPTED, END[2])]]
)
def test_a_dump_that_a_change_interrupted_is_repeated_but_not_for_ever(torn):
    assert dump(torn, [(DATA, 0, b"good"), END]) == [(DATA, b"good")]
    with pytest.raises(OSError, match="list links: changes kept interrupting"):
        dump(torn)


def test_an_error_at_the_end_of_a_dump_is_raised():
    with pytest.raises(OSError, match="list links") as raised:
        dump([(DATA, 0, b"half"), (DONE, 0, struct.pack("=i", -errno.EMSGSIZE))])
    assert raised.value.errno == errno.EMSGSIZE
