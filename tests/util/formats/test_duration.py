"""Go's duration format."""

import pytest

from minik8s.util.formats.duration import SECOND, format_seconds, parse_nanoseconds


@pytest.mark.parametrize(
    ("text", "nanoseconds"),
    [
        ("0", 0),
        ("-0", 0),
        ("+5s", 5 * SECOND),
        ("-1.5s", -1_500_000_000),
        ("1h30m", 5400 * SECOND),
        (".5ms", 500_000),
        ("5.s", 5 * SECOND),
        ("1µs1μs1us1ns", 3001),
        ("0.3333333333333333333h", 1200 * SECOND - 1),
    ],
)
def test_valid_durations_are_parsed(text, nanoseconds):
    assert parse_nanoseconds(text) == nanoseconds


@pytest.mark.parametrize(
    "text",
    ["", "-", "3", "s", ".s", "1d", "1s ", "1s-1s", "--1s", "1.2.3s", "٣s", "9" * 5000 + "s"],
    ids=lambda text: text[:8],
)
def test_invalid_durations_are_refused(text):
    assert parse_nanoseconds(text) is None


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(0, "0s"), (0.25, "250ms"), (10, "10s"), (60.5, "1m0.5s"), (59.9999, "1m0s"), (3600, "1h0m0s")],
)
def test_seconds_are_formatted_as_go_does(seconds, text):
    assert format_seconds(seconds) == text
