import errno
import socket
import ssl

import pytest

from minik8s.net.socketerror import reason


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (OSError(errno.ECONNREFUSED, "Connect call failed ('127.0.0.1', 2379)"), "connection refused"),
        (OSError(errno.ECONNRESET, "Connection reset by peer"), "connection reset by peer"),
        (socket.gaierror(socket.EAI_NONAME, "Name or service not known"), "name or service not known"),
        (ssl.SSLError(1, "[SSL] record layer failure"), "[SSL] record layer failure"),  # its 1 is not EPERM
        (
            OSError("proxy http://Gate:3128: it closed the connection"),
            "proxy http://Gate:3128: it closed the connection",
        ),
    ],
)
def test_reason_has_no_error_number(error, expected):
    assert reason(error) == expected
