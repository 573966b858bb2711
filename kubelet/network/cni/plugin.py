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

from minik8s.util.formats import gostructs
from minik8s.util.linux import syscalls

INTERFACE = "eth0"
#: The reference plugins that others build on.
STANDARD = ("bandwidth", "bridge", "host-local", "loopback", "portmap", "ptp")
_SECONDS = 60.0
_MAX_OUTPUT_BYTES = 1 << 20
_MAX_ERROR_CHARACTERS = 1000
#: A result or an error.
_RESPONSE = gostructs.fields(
    "msg", "details", ips=[gostructs.fields("address", "interface")], interfaces=[gostructs.fields("name")]
)


class PluginError(Exception):
    """A CNI plugin call failed. The message uses the same wording as other runtimes."""


def call(command: str, settings: dict[str, Any], programs: Sequence[str], variables: Mapping[str, str]) -> Any:
    """Run a CNI plugin, blocking until it exits, and return its result for ``ADD``."""
    kind = settings["type"]
    program = next((path for folder in programs if (path := Path(folder, kind)).is_file()), None)
    if program is None:
        advice = "; install the CNI plugins (Debian package containernetworking-plugins)" if kind in STANDARD else ""
        raise PluginError(f'failed to find plugin "{kind}" in path [{" ".join(programs)}]{advice}')
    environment = {**os.environ, **variables, "CNI_COMMAND": command, "CNI_PATH": ":".join(programs)}
    try:
        code, output = _run(program, orjson.dumps(settings), environment)
        response = gostructs.loads(output, _RESPONSE) if output.strip() else None
    except OSError as error:
        raise PluginError(f'plugin type="{kind}" failed ({command.lower()}): {error.strerror}') from error
    except ValueError as error:
        raise PluginError(f'plugin type="{kind}" failed ({command.lower()}): its answer is no JSON') from error
    if code:
        raise PluginError(
            f'plugin type="{kind}" failed ({command.lower()}): {_error_text(response) or f"exit status {code}"}'
        )
    return response


def _run(program: Path, config: bytes, environment: dict[str, str]) -> tuple[int, bytes]:
    """Run a plugin and return its exit code and stdout; its stderr goes to our log. Raises OSError."""
    with open(syscalls.memfd_create("cni"), "w+b") as stdin:
        stdin.write(config)
        stdin.seek(0)
        process = subprocess.Popen(
            [program], stdin=stdin, stdout=subprocess.PIPE, env=environment, start_new_session=True
        )
    has_timed_out = threading.Event()

    def time_out() -> None:
        has_timed_out.set()
        _kill(process)  # the whole process group, since a plugin's children hold the pipe too

    with process:
        deadline = threading.Timer(_SECONDS, time_out)
        deadline.start()
        try:
            assert process.stdout is not None
            output = process.stdout.read(_MAX_OUTPUT_BYTES + 1)
            if len(output) > _MAX_OUTPUT_BYTES:
                _kill(process)
                raise OSError(errno.EMSGSIZE, f"its answer is longer than {_MAX_OUTPUT_BYTES} bytes")
            code = process.wait()
            if has_timed_out.is_set():
                raise OSError(errno.ETIMEDOUT, f"it did not end within {_SECONDS:g} s")
            return code, output
        finally:
            deadline.cancel()


def _kill(process: subprocess.Popen[bytes]) -> None:
    if process.returncode is None:
        os.killpg(process.pid, signal.SIGKILL)


def _error_text(response: Any) -> str:
    if not isinstance(response, dict):
        return ""
    text = "; ".join(str(response[key]) for key in ("msg", "details") if response.get(key))
    return "".join(c if c.isprintable() else " " for c in text[:_MAX_ERROR_CHARACTERS])


def address(result: Any) -> str:
    """Extract the pod's IPs from an ``ADD`` result: its interface's first IPv4 address, then a comma and the first IPv6
    one, if any.
    """
    ip_by_version: dict[int, str] = {}
    try:
        for entry in result["ips"]:
            number = entry.get("interface")
            is_pod_interface = number is None or result["interfaces"][number]["name"] == INTERFACE
            ip = ip_interface(str(entry["address"]).partition("%")[0]).ip
            if is_pod_interface and not ip.is_link_local:
                ip_by_version.setdefault(ip.version, str(ip))
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        raise PluginError("the plugin output is not a valid CNI result") from error
    if 4 not in ip_by_version:
        raise PluginError(f"the plugins gave {INTERFACE} no IPv4 address")
    return ",".join(ip_by_version[version] for version in sorted(ip_by_version))
