"""The one cron parser: whatever validation accepts, the controller can run."""

import zoneinfo
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.apimachinery.cron import Schedule, load_zone, problem

NOON = datetime(2027, 1, 1, 12, tzinfo=UTC).timestamp()


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("@every 5m", 300),
        ("@every +1h30m", 5400),
        ("@every 1.9s", 1),
        ("@every 0", 1),
        ("@every -5m", 1),
        ("@every 2000000\N{GREEK SMALL LETTER MU}s", 2),
        ("+5 * * * *", 300),
        (",5, * * * *", 300),
        ("*-7 * * * *", 60),
        ("CRON_TZ=Asia/Tokyo 0 22 * * *", 3600),
        ("TZ=Asia/Tokyo @daily", 3 * 3600),
    ],
)
def test_unusual_valid_schedules_fire(text, seconds):
    assert Schedule(text).next_after(NOON + 0.5) == NOON + seconds


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("@Hourly", "unrecognized descriptor: @Hourly"),
        ("@every 1d", 'failed to parse duration @every 1d: time: invalid duration "1d"'),
        ("@every 9999999h", 'failed to parse duration @every 9999999h: time: invalid duration "9999999h"'),
        ("TZ=Mars/Base * * * * *", "provided bad location Mars/Base: unknown time zone Mars/Base"),
        (f"{'9' * 5000} * * * *", "value out of range"),
    ],
    ids=lambda value: value[:20],
)
def test_invalid_schedules_name_the_cause(text, message):
    assert problem(text).endswith(message)


def test_every_counts_from_the_last_run():
    schedule = Schedule("@every 5m")
    assert schedule.last_between(NOON + 7, NOON + 306) is None
    assert schedule.last_between(NOON + 7, NOON + 1000) == NOON + 907
    assert schedule.upcoming(NOON + 7, NOON + 100) == NOON + 307
    assert schedule.upcoming(NOON + 7, NOON + 1000) == NOON + 1207


def test_the_hour_that_daylight_saving_time_repeats_has_its_runs():
    schedule = Schedule("*/30 * * * *", ZoneInfo("Europe/Berlin"))
    when = datetime(2027, 10, 30, 23, tzinfo=UTC).timestamp()
    for _ in range(8):
        assert schedule.next_after(when) == when + 1800
        when += 1800


@settings(max_examples=100)
@given(
    st.lists(
        st.sampled_from(["*", "?", "1", "+2", "1-3", "*/2", "2/3", ",1", "1,,4", "*-1", "mon"]), min_size=5, max_size=5
    )
)
def test_a_valid_schedule_fires_in_the_future(fields):
    text = " ".join(fields)
    if "mon" in fields[:4]:
        assert "failed to parse int" in problem(text)
    else:
        assert Schedule(text).next_after(NOON) > NOON


def test_time_zones_are_known_on_a_machine_without_zoneinfo():
    zoneinfo.reset_tzpath([])
    ZoneInfo.clear_cache()
    try:
        assert datetime.fromtimestamp(NOON, load_zone("Asia/Tokyo")).hour == 21
        for name in ("Asia", "Asia/Atlantis", "__init__.py", "__init__/x", "a.b/c", "x" * 300, "a/" * 400 + "b"):
            assert "unknown time zone" in problem(f"TZ={name} @daily")
    finally:
        zoneinfo.reset_tzpath()
