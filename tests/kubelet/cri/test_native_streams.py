import asyncio
import hashlib
import os
from pathlib import Path

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import ContainerState, SecurityContext
from tests.kubelet.cri.conftest import SECONDS, Node
from tests.kubelet.cri.streams import collect, read_until

pytestmark = pytest.mark.root


async def test_exec_runs_inside_with_the_containers_identity_and_environment(native: Node) -> None:
    security = SecurityContext(run_as_user=1234, drop_capabilities=["ALL"])
    container = await native.run(
        await native.sandbox("inside"), "sleep 60", envs=[("COLOUR", "blue")], working_dir="/tmp", security=security
    )
    script = "id -u; hostname; echo $COLOUR; pwd; ps -o pid= -e | wc -l; grep CapBnd /proc/self/status | cut -f2; ls /proc/self/fd | wc -l"
    said = await native.shell(container, script)
    uid, hostname, colour, directory, processes, capabilities, descriptors = said.split()
    assert (uid, hostname, colour, directory) == ("1234", "inside", "blue", "/tmp")
    assert int(processes) <= 5
    assert int(capabilities, 16) == 0
    assert int(descriptors) == 4


async def test_exec_takes_input_until_it_is_closed(native: Node) -> None:
    container = await native.run(await native.sandbox(), "sleep 60")
    session = await native.runtime.exec(container, ["sha256sum"], stdin=True, tty=False)
    data = os.urandom(1 << 20)
    await session.write_stdin(data)
    await session.close_stdin()
    assert (await collect(session))[1].split()[0].decode() == hashlib.sha256(data).hexdigest()
    assert await session.wait() == 0


async def test_large_exec_output_is_complete_with_a_slow_reader(native: Node) -> None:
    container = await native.run(await native.sandbox(), "sleep 60")
    session = await native.runtime.exec(container, ["head", "-c", "20000000", "/dev/zero"], stdin=False, tty=False)
    assert len((await collect(session))[1]) == 20000000


async def test_exec_that_takes_too_long_is_killed(native: Node) -> None:
    container = await native.run(await native.sandbox(), "sleep 60")
    with pytest.raises(TimeoutError, match=r"timed out after 0\.2 s"):
        await native.runtime.exec_sync(container, ["sleep", "4321"], 0.2)

    async def gone() -> bool:
        return "4321" not in await native.shell(container, "ps -e -o args | grep -v grep")

    await native.until(gone, "the timed out process to be gone")


async def test_exec_of_a_missing_command_reports_an_error(native: Node) -> None:
    container = await native.run(await native.sandbox(), "sleep 60")
    with pytest.raises(RuntimeServiceError, match="executable file not found"):
        await native.runtime.exec_sync(container, ["no-such-program"], SECONDS)


async def test_exec_in_an_exited_container_reports_an_error(native: Node) -> None:
    container = await native.run(await native.sandbox(), "exit 0")
    await native.ended(container)
    with pytest.raises(RuntimeServiceError, match="not running"):
        await native.runtime.exec_sync(container, ["true"], SECONDS)


async def test_many_execs_at_once_keep_their_outputs_apart(native: Node) -> None:
    container = await native.run(await native.sandbox(), "sleep 60")
    said = await asyncio.gather(*(native.shell(container, f"echo {n}") for n in range(20)))
    assert said == [str(n) for n in range(20)]


async def test_exec_tty_has_a_device_name_window_size_and_echo(native: Node) -> None:
    container = await native.run(await native.sandbox(), "sleep 60")
    session = await native.runtime.exec(container, ["/bin/sh"], stdin=True, tty=True)
    await session.resize(132, 43)
    await session.write_stdin(b"tty; stty size; exit 9\n")
    streams = await collect(session)
    assert b"/dev/pts/" in streams[1]
    assert b"43 132" in streams[1]
    assert await session.wait() == 9


async def test_attach_to_a_terminal_and_leaving_it_does_not_end_the_container(native: Node) -> None:
    container = await native.run(
        await native.sandbox(), "while read line; do echo got $line; stty size; done", stdin=True, tty=True
    )
    session = await native.runtime.attach(container, stdin=True, tty=True)
    await session.resize(99, 33)
    await session.write_stdin(b"hello\n")
    assert b"33 99" in await read_until(session, b"33 99")
    await session.kill()
    assert (await native.runtime.container_status(container)).state is ContainerState.RUNNING
    again = await native.runtime.attach(container, stdin=True, tty=True)
    await again.write_stdin(b"back\n")
    await read_until(again, b"got back")
    await again.kill()
    assert "got hello" in Path((await native.runtime.container_status(container)).log_path).read_text()


async def test_closing_attach_stdin_leaves_a_terminal_running_without_stdin_once(native: Node) -> None:
    script = "while read line; do echo got $line; done"
    container = await native.run(await native.sandbox(), script, stdin=True, tty=True)
    for word in (b"first", b"second"):
        session = await native.runtime.attach(container, stdin=True, tty=True)
        await session.write_stdin(word + b"\n")
        await read_until(session, b"got " + word)
        await session.close_stdin()
        await collect(session)
        await session.kill()
    assert (await native.runtime.container_status(container)).state is ContainerState.RUNNING


async def test_container_can_join_the_pid_namespace_of_a_target_container(native: Node) -> None:
    sandbox = await native.sandbox()
    target = await native.run(sandbox, "exec sleep 4321", "target")
    await native.run(sandbox, "exec sleep 1234", "other")
    debugger = await native.run(sandbox, "sleep 60", "debugger", target=target)
    seen = await native.shell(debugger, "cat /proc/1/cmdline; ps -e -o args")
    assert "4321" in seen.partition("\n")[0]
    assert "1234" not in seen
    assert "4321" not in await native.shell(await native.run(sandbox, "sleep 60", "apart"), "ps -e -o args")
    await native.runtime.stop_container(target, 0)
    await native.ended(debugger)
    with pytest.raises(RuntimeServiceError, match=r"target container .* is not running in this pod"):
        await native.run(sandbox, "true", "late", target=target)


async def test_ports_are_forwarded_into_the_sandbox(native: Node) -> None:
    sandbox = await native.sandbox()
    await native.run(sandbox, "", command=["python3", "-c", SERVER])

    async def answer() -> bytes | None:
        try:
            reader, writer = await native.runtime.port_forward(sandbox, 8123)
        except RuntimeServiceError:
            return None
        writer.write(b"ping\n")
        data = await reader.readline()
        writer.close()
        await writer.wait_closed()
        return data

    assert await native.until(answer, "the server in the pod to answer") == b"PING\n"
    with pytest.raises(RuntimeServiceError, match="localhost:8124"):
        await native.runtime.port_forward(sandbox, 8124)


SERVER = """
import socket
s = socket.create_server(("127.0.0.1", 8123))
while True:
    c, _ = s.accept()
    c.sendall(c.recv(100).upper())
    c.close()
"""
