"""The masks for etcdctl's output cover random numbers that happen to be short."""

import pytest

from tests.etcd_raft.etcdctl import masked

LONGEST_ID = 0xF3C17953F76E4268


@pytest.mark.parametrize("digits", range(11, 16))
@pytest.mark.parametrize(
    "line",
    [
        "Member {0:16x} added to cluster {0:16x}",
        "{0:x}, started, m0, http://127.0.0.1:2380, http://127.0.0.1:2379, false",
        "| http://127.0.0.1:2379 | {0:16x} | 3.5.1 | 20 kB | true | false | 2 | 4 | 4 | |",
        "mutex/{0:x}",
    ],
    ids=["member add", "member list", "endpoint status", "lock"],
)
def test_an_id_is_masked_without_its_leading_zeros(line, digits):
    short = LONGEST_ID % 16**digits
    assert masked(line.format(short)) == masked(line.format(LONGEST_ID))


@pytest.mark.parametrize("line", ["http://127.0.0.1:2379, {}", "| http://127.0.0.1:2379 | {:10} |"])
def test_a_short_hash_is_masked(line):
    assert masked(line.format(7)) == masked(line.format(2**32 - 1))


def test_other_numbers_are_kept():
    assert masked("granted with TTL 9000000000, revision 12") == "granted with TTL 9000000000, revision 12"
