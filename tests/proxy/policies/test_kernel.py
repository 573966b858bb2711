"""Only a missing table, or a kernel without nf_tables, counts as "no rules"."""

import asyncio
import errno
import os

import pytest

from minik8s.proxy.policies import enforcer
from minik8s.proxy.policies.kernel import NFT_TABLE, nft_rules
from minik8s.util.linux import nftables
from tests.proxy.policies.chains import Listed
from tests.waiting import eventually_async


def fail_with(monkeypatch, number):
    def connect():
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(nftables, "Nftables", connect)


@pytest.mark.parametrize("number", [errno.ENOENT, errno.EPROTONOSUPPORT, errno.EINVAL, errno.EOPNOTSUPP])
def test_missing_table_or_nf_tables_means_no_rules(monkeypatch, number):
    fail_with(monkeypatch, number)
    assert nft_rules(4, NFT_TABLE, "forward") == []


@pytest.mark.parametrize("number", [errno.EPERM, errno.EMFILE, errno.ENOBUFS])
def test_other_errors_are_raised(monkeypatch, number):
    fail_with(monkeypatch, number)
    with pytest.raises(OSError, match=os.strerror(number)):
        nft_rules(4, NFT_TABLE, "forward")


async def test_enforcer_reports_unreadable_rules_and_goes_on(monkeypatch, caplog):
    fail_with(monkeypatch, errno.EMFILE)
    monkeypatch.setattr(enforcer, "_CHECK_PERIOD", 0.001)
    monkeypatch.setattr("minik8s.proxy.policies.backends.has_iptables", lambda _: False)
    subject = enforcer.Enforcer(Listed(), "node", backend="nftables")
    subject._has_rules = True
    running = asyncio.create_task(subject.run((), closed=True))
    try:
        await eventually_async(lambda: caplog.text.count("cannot check") > 1, "two failed checks")
        assert "cannot read the NetworkPolicy rules" in caplog.text
        assert not running.done()
    finally:
        running.cancel()
        await asyncio.wait([running])
