"""Measures ``docker compose up`` in a fresh clone, and the image that it builds.

    sudo .venv/bin/python -m benchmarks.compose [--rounds 3] [--only start|image] [--checkout DIR]

start: the time from ``docker compose up --wait`` until the first example's page answers, with the image built and no
volumes; the memory then; and ``down --volumes``. The floor is the same Compose file without health checks, in which
every service only sleeps: the time that the engine and Compose take by themselves.

image: the first build, a rebuild after a one-line edit, and what the image's bytes are. The base image exists already,
and the dependencies are local wheels, so nothing that is timed downloads anything.

It uses the engine and the base image of the Compose tests. The very first run builds that base, and needs a network.
"""

import argparse
import os
import signal
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import httpx

from benchmarks import tables
from minik8s.cluster.processes.health import memory
from minik8s.kubelet.network.namespaces import entered
from tests.e2e.clone import copy_work_tree
from tests.e2e.compose_stack import IMAGE, PROJECT, Composed, engine_with_base_image
from tests.e2e.running import ROOT
from tests.waiting import eventually

_SIZES = {"the default file": ("docker-compose.yml",), "with `small.yml`": ("docker-compose.yml", "small.yml")}
_PAGE = "http://127.0.0.1:30080/"
#: A node limits the rate of its refusals, and a connection that gets none waits a second for its next SYN.
_REQUEST_SECONDS = 0.25
_SETTLE_SECONDS = 2.0
_SLEEPER = "{command: [sleep, infinity], stop_signal: SIGKILL, healthcheck: !reset null}"
_EDITED = "scheduler/options.py"
_PACKAGES = "/opt/venv/lib/python3*/site-packages"
#: Row -> a shell pattern of its files. A file counts in the first row that has it.
_CONTENTS = {
    "minik8s": f"{_PACKAGES}/minik8s",
    "the dashboard's files from NiceGUI": f"{_PACKAGES}/nicegui*",
    "the other Python packages": "/opt/venv",
    "Python": "/usr/local/python /usr/lib/python3* /usr/bin/python3*",
    "MariaDB and Redis, for the examples": "/usr/*bin/maria* /usr/*bin/my* /usr/share/maria* /usr/bin/redis*",
    "the rest of Debian": "/usr /var /etc /opt",
}


def _seconds(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


def _machine_cpu_seconds() -> float:
    user, nice, system, _idle, _waiting, hard, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + hard + soft) / os.sysconf("SC_CLK_TCK")


def _page_answers(client: httpx.Client) -> bool:
    try:
        return "Hello from" in client.get(_PAGE).text
    except httpx.TransportError:
        return False


def _services_memory(stack: Composed) -> float:
    """Return the PSS of all processes in the services' containers, in MiB."""
    containers = stack.run("docker", "ps", "--quiet", "--filter=label=com.docker.compose.oneoff").split()
    total = 0
    for file in Path("/proc").glob("[0-9]*/cgroup"):
        try:
            cgroups = file.read_text()
        except OSError:  # it has exited
            continue
        if any(container in cgroups for container in containers):
            total += memory(int(file.parent.name))
    return total / 2**20


def _start(stack: Composed, flags: list[str]) -> dict[str, float]:
    compose = partial(stack.compose, *flags)
    with entered(stack.engine.network), httpx.Client(trust_env=False, timeout=_REQUEST_SECONDS) as client:
        cpu_before = _machine_cpu_seconds()
        began = time.monotonic()
        figures = {"`up --wait` returns, s": _seconds(partial(compose, "up", "--wait"))}
        compose("exec", "-T", "admin", "mk8s", "apply", "-f", "examples/01-hello.yaml")
        eventually(partial(_page_answers, client), "the page answers", 240, interval=0.1)
        figures["from `up` to the first page, s"] = time.monotonic() - began
        figures["the machine's CPU time until that page, s"] = _machine_cpu_seconds() - cpu_before
    time.sleep(_SETTLE_SECONDS)
    figures["memory of all services, MiB"] = _services_memory(stack)
    figures["`down --volumes`, s"] = _seconds(partial(compose, "down", "--volumes"))
    return figures


def _floor(stack: Composed, flags: list[str]) -> dict[str, float]:
    services = dict.fromkeys(stack.compose(*flags, "config", "--services").split(), _SLEEPER)
    services["pki"] = '{command: ["true"]}'
    file = stack.folder / "floor.yml"
    file.write_text("services:\n" + "".join(f"  {name}: {fields}\n" for name, fields in services.items()))
    compose = partial(stack.compose, *flags, f"--file={file}")
    return {
        "`up --wait` if the services only sleep, s": _seconds(partial(compose, "up", "--wait")),
        "`down --volumes` if the services only sleep, s": _seconds(partial(compose, "down", "--volumes")),
    }


def _measure_start(stack: Composed, rounds: int) -> tables.Samples:
    samples = tables.new_samples()
    stack.shell(f"docker image inspect {IMAGE} || docker compose build")
    for _ in range(rounds):
        for column, files in _SIZES.items():
            flags = [f"--file={file}" for file in files]
            floor = _floor(stack, flags)
            for row, figure in (_start(stack, flags) | floor).items():
                samples[row][column].append(figure)
    return samples


def _contents(stack: Composed) -> dict[str, float]:
    """Return the megabytes of each part of the image's file system."""
    sizes: dict[str, float] = {}
    patterns = ""
    counted = 0
    for part, pattern in _CONTENTS.items():
        patterns += f" {pattern}"
        script = f"du --summarize --bytes --total {patterns} | tail -n 1"  # du counts no file twice
        total = stack.run("docker", "run", "--rm", "--network=none", IMAGE, "sh", "-c", script).split()[0]
        if int(total) == counted:
            raise SystemExit(f"error: the image has no files of {part} in {pattern}")
        sizes[part] = (int(total) - counted) / 1e6
        counted = int(total)
    return sizes


def _measure_image(stack: Composed, rounds: int) -> tables.Samples:
    samples = tables.new_samples()
    build = partial(stack.compose, "build")
    for number in range(rounds):
        stack.shell(f"docker rmi --force {IMAGE} {IMAGE}:first; docker builder prune --all --force")
        samples["the first build, s"]["the image"].append(_seconds(build))
        # As containers would, this keeps the image. Docker 26 may delete its layers while it unpacks the next one.
        stack.run("docker", "tag", IMAGE, f"{IMAGE}:first")
        with (stack.folder / _EDITED).open("a") as file:
            print(f"# edit {number}", file=file)
        samples["a rebuild after a one-line edit, s"]["the image"].append(_seconds(build))
    sizes = _contents(stack)
    for part, megabytes in {"all files": sum(sizes.values()), **sizes}.items():
        samples[f"size of {part}, MB"]["the image"].append(megabytes)
    return samples


def _end(number: int, _frame: object) -> None:
    raise SystemExit(128 + number)


def main() -> None:
    measurements = {"image": _measure_image, "start": _measure_start}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", choices=measurements)
    parser.add_argument("--checkout", type=Path, default=ROOT, metavar="DIR", help="measure another work tree")
    tables.add_samples_option(parser)
    options = parser.parse_args()
    if options.samples and not options.only:
        parser.error("--samples holds one table, so it needs --only")
    signal.signal(signal.SIGTERM, _end)
    with tempfile.TemporaryDirectory() as directory:
        folder = Path(directory, PROJECT)
        copy_work_tree(folder, options.checkout)
        with engine_with_base_image(folder) as engine:
            for name in [options.only] if options.only else measurements:
                samples = measurements[name](Composed(folder, engine), options.rounds)
                print(tables.table(samples), end="\n\n", flush=True)
                tables.save(samples, options.samples)


if __name__ == "__main__":
    main()
