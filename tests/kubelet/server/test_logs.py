import asyncio
import time
from pathlib import Path

import pytest

from minik8s.kubelet.server.logs import BadOptions, LogOptions, read, tail_offset
from tests.waiting import stretched

LINES = [
    "2026-01-01T00:00:01.000000001Z stdout F one\n",
    "2026-01-01T00:00:02.000000002Z stderr F two\n",
    "2026-01-01T00:00:03.000000003Z stdout P thr\n",
    "2026-01-01T00:00:03.000000004Z stdout F ee\n",
    "2026-01-01T00:00:04.000000005Z stdout F four\n",
]


@pytest.fixture
def log(tmp_path: Path) -> Path:
    path = tmp_path / "0.log"
    path.write_text("".join(LINES))
    return path


async def text(log: Path, **query: str) -> str:
    options = LogOptions.parse(query, time.time())
    return b"".join([chunk async for chunk in read(log, options, lambda: False)]).decode()


async def test_cri_log_lines_are_decoded_to_container_output(log: Path) -> None:
    assert await text(log) == "one\ntwo\nthree\nfour\n"


async def test_timestamps_prefix_whole_lines_only(log: Path) -> None:
    found = (await text(log, timestamps="true")).splitlines()
    assert found[0] == "2026-01-01T00:00:01.000000001Z one"
    assert found[2] == "2026-01-01T00:00:03.000000003Z three"


async def test_tail_lines_returns_the_last_lines(log: Path) -> None:
    assert await text(log, tailLines="1") == "four\n"
    assert await text(log, tailLines="0") == ""
    assert await text(log, tailLines="99") == "one\ntwo\nthree\nfour\n"


@pytest.mark.parametrize(
    ("options", "later"),
    [(LogOptions(tail=1), b""), (LogOptions(tail=6), b"one\n"), (LogOptions(tail=1, follow=True), b"one\ntwo\n")],
)
async def test_a_growing_log_exceeds_tail_lines_only_if_followed(log: Path, options: LogOptions, later: bytes) -> None:
    chunks = read(log, options, lambda: False)
    assert (await anext(chunks)).endswith(b"four\n")
    with log.open("a") as file:
        file.writelines(LINES[:2])
    assert b"".join([chunk async for chunk in chunks]) == later


async def test_since_omits_older_entries(log: Path) -> None:
    assert await text(log, sinceTime="2026-01-01T00:00:02.5Z") == "three\nfour\n"
    assert await text(log, sinceSeconds="1") == ""


async def test_limit_bytes_truncates_mid_line(log: Path) -> None:
    assert await text(log, limitBytes="6") == "one\ntw"


async def test_stream_option_is_refused(log: Path) -> None:
    with pytest.raises(BadOptions, match="leave out the option stream"):
        await text(log, stream="Stderr")


async def test_a_truncated_log_line_is_skipped(log: Path) -> None:
    log.write_text(LINES[0] + "garbage\n" + LINES[4])
    assert await text(log) == "one\nfour\n"


@pytest.mark.parametrize("query", [{"tailLines": "x"}, {"tailLines": "-1"}, {"sinceTime": "yesterday"}])
def test_invalid_log_options_are_rejected(query: dict[str, str]) -> None:
    with pytest.raises(BadOptions):
        LogOptions.parse(query, 0)


def test_the_tail_of_a_long_file_is_found_from_its_end(tmp_path: Path) -> None:
    path = tmp_path / "long"
    path.write_bytes(b"".join(b"%07d\n" % i for i in range(100_000)))
    with path.open("rb") as file:
        for lines in (1, 8191, 8192, 8193, 20_000):
            assert tail_offset(file, lines) == (100_000 - lines) * 8


async def test_following_sees_what_is_written_later_across_a_rotation(log: Path) -> None:
    alive = True
    found: list[bytes] = []
    arrived = asyncio.Event()

    async def follow() -> None:
        async for chunk in read(log, LogOptions(follow=True, tail=0), lambda: alive):
            found.append(chunk)
            arrived.set()

    async def seen(what: str) -> None:
        async with asyncio.timeout(stretched(10)):
            while what not in b"".join(found).decode():
                arrived.clear()
                await arrived.wait()

    task = asyncio.create_task(follow())
    await asyncio.sleep(0)
    with log.open("a") as file:
        file.write("2026-01-01T00:00:05.0Z stdout F five\n")
    await seen("five")
    log.rename(log.with_name("0.log.old"))
    with log.open("a") as file:
        file.write("2026-01-01T00:00:06.0Z stdout F six\n")
    await seen("six")
    alive = False
    async with asyncio.timeout(stretched(10)):
        await task
    assert b"".join(found) == b"five\nsix\n"


async def test_timestamps_always_have_nine_decimals(log: Path) -> None:
    log.write_text("2026-01-01T00:00:01.25Z stdout F one\n2026-01-01T00:00:02+01:00 stdout F two\n")
    assert (await text(log, timestamps="true")).splitlines() == [
        "2026-01-01T00:00:01.250000000Z one",
        "2026-01-01T00:00:02.000000000+01:00 two",
    ]
