from pathlib import Path

import pytest

from minik8s.proxy import conntrack
from minik8s.proxy.options import read
from tests.proxy.netns import Network

SETTINGS = Path("/proc/sys/net/netfilter")


@pytest.mark.root
def test_conntrack_close_wait_timeout_is_one_hour() -> None:
    options = read([])
    wanted = options.conntrack_tcp_timeout_established, options.conntrack_tcp_timeout_close_wait
    with Network() as network, network.inside("node"):
        established, closed = (
            SETTINGS / f"nf_conntrack_tcp_timeout_{state}" for state in ("established", "close_wait")
        )
        before = established.read_text(), closed.read_text()
        conntrack.set_tcp_timeouts(0, 0)
        assert (established.read_text(), closed.read_text()) == before
        conntrack.set_tcp_timeouts(*wanted)
        assert (established.read_text(), closed.read_text()) == ("86400\n", "3600\n")
