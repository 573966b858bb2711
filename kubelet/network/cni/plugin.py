"""Invokes one CNI plugin, passing environment variables and JSON, and validates its JSON output."""

import errno
import os
import signal
import subprocess
import threading
from collections.abc import Mapping, Sequence
from ipaddress import ip_interface
from pathlib import Path
from typing import Any

import orjson

from minik8s.componentbase.linux import syscalls

INTERFACE = "eth0"
_SECONDS = 60.0
_MOST = 1 << 20  # bytes of an answer
_MOST_WORDS = 1000  # characters of an error


class PluginError(Exception):
    """A CNI plugin call failed. The message uses the same wording as other runtimes."""


def call(command: str, settings: dict[str, Any], programs: Sequence[str], variables: Mapping[str, str]) -> Any:
    """Run a CNI plugin, blocking until it exits, and return its result for ``ADD``."""
    kind = settings["type"]
    program = next((path for folder in programs if (path := Path(folder, kind)).is_file()), None)
    if program is None:
        raise PluginError(f'failed to find plugin "{kind}" in path [{" ".join(programs)}]')
    environment = {**os.environ, **variables, "CNI_COMMAND": command, "CNI_PATH": ":".join(programs)}
    try:
        code, said = _run(program, orjson.dumps(settings), environment)
        answer = orjson.loads(said) if said.strip() else None
    except OSError as error:
        raise PluginError(f'plugin type="{kind}" failed ({command.lower()}): {error.strerror}') from error
    except ValueError as error:
        raise PluginError(f'plugin type="{kind}" failed ({command.lower()}): its answer is no JSON') from error
    if code:
        raise PluginError(
            f'plugin type="{kind}" failed ({command.lower()}): {_error_text(answer) or f"exit status {code}"}'
        )
    return answer


def _run(program: Path, question: bytes, environment: dict[str, str]) -> tuple[int, bytes]:
    """Run a plugin and return its exit code and stdout; its stderr goes to our log. Raises OSError."""
    with open(syscalls.memfd_create("cni"), "w+b") as asked:
        asked.write(question)
        asked.seek(0)
        process = subprocess.Popen(
            [program], stdin=asked, stdout=subprocess.PIPE, env=environment, start_new_session=True
        )
    with process:
        # Plugins start others, which hold the pipe, too: all of them end.
        late = threading.Timer(_SECONDS, _kill, (process,))
        late.start()
        try:
            assert process.stdout is not None
            said = process.stdout.read(_MOST + 1)
            if len(said) > _MOST:
                _kill(process)
                raise OSError(errno.EMSGSIZE, f"its answer is longer than {_MOST} bytes")
            code = process.wait()
            if not late.is_alive():
                raise OSError(errno.ETIMEDOUT, f"it did not end within {_SECONDS:g} s")
            return code, said
        finally:
            late.cancel()


def _kill(process: "subprocess.Popen[bytes]") -> None:
    if process.returncode is None:
        os.killpg(process.pid, signal.SIGKILL)


def _error_text(answer: Any) -> str:
    if not isinstance(answer, dict):
        return ""
    text = "; ".join(str(answer[key]) for key in ("msg", "details") if answer.get(key))
    return "".join(c if c.isprintable() else " " for c in text[:_MOST_WORDS])


def address(result: Any) -> str:
    """Extract the pod's IPs from an ``ADD`` result: its interface's first IPv4 address, then a comma and the first IPv6
    one, if any.
    """
    found: dict[int, str] = {}
    try:
        for entry in result["ips"]:
            number = entry.get("interface")
            ours = number is None or result["interfaces"][number]["name"] == INTERFACE
            ip = ip_interface(str(entry["address"]).partition("%")[0]).ip
            if ours and not ip.is_link_local:
                found.setdefault(ip.version, str(ip))
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        raise PluginError("the plugin output is not a valid CNI result") from error
    if 4 not in found:
        raise PluginError(f"the plugins gave {INTERFACE} no IPv4 address")
    return ",".join(found[version] for version in sorted(found))
