"""Running a program: its result, its timeout, and that it does not outlive its caller."""

import asyncio
import os

import pytest

from minik8s.util import wait
from minik8s.util.host import programs


@pytest.fixture(params=["blocking", "async"])
def run(request):
    if request.param == "blocking":
        return programs.run
    return lambda command, **options: asyncio.run(programs.run_async(command, **options))


def test_the_result_has_the_code_and_both_outputs(run):
    script = "cat; echo first >&2; echo $WORD >&2; exit 3"
    result = run(["sh", "-c", script], stdin=b"caf\xe9", env={**os.environ, "WORD": "last"})
    assert (result.code, result.output, result.errors, result.last_error) == (3, "caf\ufffd", "first\nlast", "last")
    assert run(["false"]).errors == "exit 1"
    assert run(["cat"]) == (0, b"", b"", False)
    with pytest.raises(FileNotFoundError):
        run(["/no/such/program"])


def test_a_timeout_is_a_failure_with_a_reason(run):
    result = run(["sleep", "600"], timeout=0.01)
    assert (result.code, result.timed_out, result.errors) == (124, True, "no answer within 0.01 s")


async def test_a_cancelled_call_kills_its_program(tmp_path):
    pid = tmp_path / "pid"
    pid.touch()
    call = asyncio.create_task(programs.run_async(["sh", "-c", 'echo $$ > "$0"; exec sleep 600', pid]))
    assert await wait.until_async(pid.read_text, 60)
    call.cancel()
    with pytest.raises(asyncio.CancelledError):
        await call
    with pytest.raises(ProcessLookupError):
        os.kill(int(pid.read_text()), 0)


def test_an_attached_program_writes_to_our_streams(capfd):
    command = ["sh", "-c", "cat; echo prompt >&2"]
    assert programs.run_attached(command, stdin=b"shown").code == 0
    assert programs.run_attached(command, stdin=b"kept", capture_stdout=True).stdout == b"kept"
    assert capfd.readouterr() == ("shown", "prompt\nprompt\n")
