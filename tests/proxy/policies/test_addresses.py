from itertools import pairwise

from hypothesis import given
from hypothesis import strategies as st

from minik8s.proxy.policies.addresses import EVERYWHERE, block, merged, networks, without

RANGES = st.lists(st.tuples(st.integers(0, 40), st.integers(0, 40)).map(lambda r: (min(r), max(r))))


def numbers(ranges: tuple[tuple[int, int], ...] | list[tuple[int, int]]) -> set[int]:
    return {n for first, last in ranges for n in range(first, last + 1)}


@given(RANGES)
def test_merged_ranges_cover_the_same_numbers_and_are_disjoint(ranges: list[tuple[int, int]]) -> None:
    found = merged(ranges)
    assert numbers(found) == numbers(ranges)
    assert all(before[1] + 1 < after[0] for before, after in pairwise(found))


@given(RANGES)
def test_range_subtraction_removes_excepted_ranges(holes: list[tuple[int, int]]) -> None:
    assert numbers(without((10, 30), holes)) == numbers([(10, 30)]) - numbers(holes)


def test_ip_blocks_convert_back_to_cidrs() -> None:
    assert networks(block("10.0.0.0/8", ["10.0.0.0/9", "10.128.0.0/10"])) == ["10.192.0.0/10"]
    assert networks(block("0.0.0.0/0")) == networks(EVERYWHERE) == ["0.0.0.0/0"]
    assert block("10.0.0.0/8", ["10.0.0.0/8"]) == block("10.0.0.0/8", ["10.0.0.0/99"]) == ()
    assert networks(block("10.0.0.0/8", ["fd00::/8"])) == ["10.0.0.0/8"]
