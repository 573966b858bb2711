"""Times as Go's decoder reads and writes them."""

import pytest

from minik8s.apimachinery.schema.formats import canonical_micro_time, canonical_time


def test_timestamps_are_normalized_to_utc_with_four_digit_years() -> None:
    assert canonical_time("2024-03-01T01:30:00.9+02:00") == "2024-02-29T23:30:00Z"
    assert canonical_time("0001-01-01T00:00:30+00:00") == "0001-01-01T00:00:30Z"
    assert canonical_micro_time("0001-01-01T02:00:30.500000+02:00") == "0001-01-01T00:00:30.500000Z"


def test_time_before_year_one_is_rejected() -> None:
    with pytest.raises(ValueError, match="year out of range"):
        canonical_time("0001-01-01T00:00:00+02:00")


@pytest.mark.parametrize("fraction", ["", ".5", ".123456789"])
def test_a_micro_time_needs_six_fractional_digits(fraction: str) -> None:
    with pytest.raises(ValueError, match="exactly six fractional digits"):
        canonical_micro_time(f"2024-01-01T00:00:00{fraction}Z")
