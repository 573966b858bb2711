"""Runs the published benchmarks, and writes their tables into docs/reference/performance.md and the README.

    sudo apt install passt libssl-dev
    micromamba create -p /tmp/k8s -c conda-forge kubernetes-server kubernetes-client go
    sudo .venv/bin/python -m benchmarks.publish --real /tmp/k8s/bin [--trial] [--rounds N] [TABLE ...]

It needs Debian, the packages of `sudo ./mk8s test --all`, and a quiet machine for 90 minutes. The plain user is
``nobody``, who must be able to read the checkout and its Python. Each benchmark has network, mount and PID namespaces
of its own, with no route out. A table is written as soon as it is measured. If a benchmark fails, the others still
run, and the exit code is 1.
"""

import argparse
import compileall
import contextlib
import json
import os
import platform
import re
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import sysconfig
import tempfile
import time
import timeit
import tomllib
from pathlib import Path

import minik8s
from benchmarks import api, tables
from benchmarks.published import BENCHMARKS, PAGE, README, Benchmark, Versions
from benchmarks.startup import ROOT
from tests.runner import pinned

_ALWAYS_NEEDED = ("unshare", "nsenter", "setpriv", "ip", "dpkg-query")
_PACKAGE_VERSION = "dpkg-query --show --showformat=${source:Upstream-Version}"
_VERSION_COMMANDS = {
    "Kubernetes": "kube-apiserver --version",
    "etcd": "etcd --version",
    "containerd": "containerd --version",
    "runc": "runc --version",
    "Docker": "dockerd --version",
    "Buildah": "buildah --version",
    "CNI plugins": f"{_PACKAGE_VERSION} containernetworking-plugins",  # these two do not know their own
    "pasta": f"{_PACKAGE_VERSION} passt",
}
_VERSION = re.compile(r"\d+\.\d+(?:\.\d+|~git\d+)")
_AS_NOBODY = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
_NAMESPACES = ("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
_SET_UP = """
mount -t tmpfs tmpfs /run
ip link set lo up
echo nobody:300000:65536 >/run/ids
mount --bind /run/ids /etc/subuid
mount --bind /run/ids /etc/subgid
"""
#: Both ends of the link are in the namespace, so the route leads nowhere. The TUN device gets the mode that udev gives
#: it, in this mount namespace alone, because a machine without udev leaves it to root.
_SET_UP_FOR_PASTA = """
mknod -m 666 /run/tun c 10 200
mount --bind /run/tun /dev/net/tun
ip link add near up type veth peer name far
ip link set far up
ip address add 198.51.100.2/24 dev near
ip route add default via 198.51.100.1
"""
#: The shell stays as pid 1, which reaps orphans. It must outlive the benchmark's clean-up after Ctrl-C.
_RUN = 'trap : INT; "$@"; exit'
_CLEAN_UP_SECONDS = 180
_ENDINGS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def _parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tables", nargs="*", metavar="TABLE", help=f"{', '.join(BENCHMARKS)} (default: all)")
    parser.add_argument("--real", type=Path, metavar="DIR", help="the folder of upstream's binaries, with kubectl")
    parser.add_argument("--client", type=Path, help="the binary of benchmarks/clientgo (default: build it with go)")
    parser.add_argument("--client-version", help="the version of client-go in that binary")
    parser.add_argument("--trial", action="store_true", help="run one tiny round of each, and change no page")
    parser.add_argument("--rounds", type=int, help="instead of each table's own; hollow and growth always have one")
    options = parser.parse_args()
    if options.rounds is not None and options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if unknown := set(options.tables) - set(BENCHMARKS):
        parser.error(f"{unknown.pop()} is none of {', '.join(BENCHMARKS)}")
    if bool(options.client) != bool(options.client_version):
        parser.error("--client and --client-version go together")
    if os.geteuid():
        parser.error("it needs root")
    options.tables = list(dict.fromkeys(options.tables or BENCHMARKS))
    options.real = options.real and options.real.resolve()
    options.client = options.client and options.client.resolve()
    return options


def _problems(options: argparse.Namespace) -> list[str]:
    """Return all that the chosen benchmarks lack."""
    problems = []
    programs = list(_ALWAYS_NEEDED)
    for name in options.tables:
        benchmark = BENCHMARKS[name]
        programs += benchmark.programs
        if "client" in benchmark.passed_on:
            programs.append(str(options.client or "go"))
        if "real" in benchmark.passed_on and not options.real:
            problems.append(f"the table {name} needs --real")
        for page in benchmark.pages:
            try:
                tables.replace_block((ROOT / page).read_text(), name, "")
            except ValueError as error:
                problems.append(f"{page}: {error}")
    problems += [f"{program} is missing" for program in dict.fromkeys(programs) if not shutil.which(program)]
    probe = [*_NAMESPACES, "sh", "-ec", _SET_UP + _RUN, "sh", *_AS_NOBODY, sys.executable, "-m", "benchmarks.tables"]
    if all(map(shutil.which, _ALWAYS_NEEDED)) and subprocess.run(probe, cwd=ROOT, check=False).returncode:
        problems.append(f"the user nobody cannot run {sys.executable} in {ROOT}, in new namespaces")
    return problems


def _prepare(options: argparse.Namespace, scratch: Path) -> Versions:
    """Fetch and build what the benchmarks need, while there is a network. Return the versions of their peers."""
    subprocess.run([ROOT / "mk8s", "--help"], stdout=subprocess.DEVNULL, check=True)  # brings .venv up to date
    # The plain user cannot write bytecode, and would compile our code and its dependencies at each start.
    for folder in (*(ROOT / package for package in ("minik8s", *minik8s.TOP_LEVEL)), sysconfig.get_path("purelib")):
        compileall.compile_dir(folder, quiet=2)
    names = {name for table in options.tables for name in BENCHMARKS[table].versions}
    if "Docker" in names:
        os.environ["PATH"] = pinned.docker_path(pinned.docker_suite()) + os.pathsep + os.environ["PATH"]
    versions = {name: _version(shlex.split(_VERSION_COMMANDS[name])) for name in names & _VERSION_COMMANDS.keys()}
    if any(BENCHMARKS[table].module == "compose" for table in options.tables):
        from tests.e2e.compose_stack import prepare_base_image

        prepare_base_image()
    if "client-go" in names:
        api.compile_load_generator(scratch)  # fails without OpenSSL's headers
        options.client = options.client or api.build_client(scratch)
        listing = ["go", "-C", str(options.client.parent), "list", "-m", "k8s.io/client-go"]
        versions["client-go"] = options.client_version or _version(listing)
    versions["minik8s"] = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    versions["Python"] = platform.python_version()
    return versions


def _version(command: list[str]) -> str:
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    if not (found := _VERSION.search(output)):
        raise SystemExit(f"error: {shlex.join(command)} printed no version: {output}")
    return found[0]


def _machine() -> str:
    gibibytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return f"{len(os.sched_getaffinity(0))} cores and {gibibytes:.0f} GiB"


def _loop_times() -> list[float]:
    """Time an empty loop, which tells a slow machine from slow code where a table has no peer."""
    return timeit.repeat("for _ in range(10_000_000): pass", number=1, repeat=5)


def _run(benchmark: Benchmark, arguments: list[str], home: Path) -> int:
    """Run a benchmark in its namespaces, and return its exit code. If we are interrupted, let it clean up."""
    script = _SET_UP + (_SET_UP_FOR_PASTA if benchmark.uses_pasta else "") + _RUN
    command = [*_NAMESPACES, "sh", "-ec", script, "sh"]
    if benchmark.as_plain_user:
        shutil.chown(home, "nobody")
        command += _AS_NOBODY
    command += [sys.executable, "-u", "-m", f"benchmarks.{benchmark.module}", *arguments]
    # None of the caller's variables, which may name a cluster, an engine or a proxy.
    environment = {"PATH": os.environ["PATH"], "HOME": str(home), "LANG": "C.UTF-8", "MK8S_SYSTEMD_SCOPE": "no"}
    environment["MK8S_TEST_DOCKER"] = pinned.docker_suite()
    process = subprocess.Popen(command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, start_new_session=True)
    try:
        return process.wait()
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGINT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(_CLEAN_UP_SECONDS)
            process.kill()
            process.wait()


def _publish(name: str, options: argparse.Namespace, versions: Versions) -> None:
    """Measure one table and write it. Raises ValueError if its benchmark failed, or left a cell empty."""
    benchmark = BENCHMARKS[name]
    runs_once = options.trial or "{rounds}" not in benchmark.arguments
    rounds = 1 if runs_once else options.rounds or benchmark.rounds
    arguments = shlex.split(benchmark.arguments.format(rounds=rounds))
    arguments += shlex.split(benchmark.trial) if options.trial else []
    with tempfile.TemporaryDirectory(prefix="publish-") as home:
        file = Path(home, "samples.json")
        passed_on = [f"--{option}={getattr(options, option)}" for option in benchmark.passed_on]
        loop_times = _loop_times()
        code = _run(benchmark, [*arguments, *passed_on, f"--samples={file}"], Path(home))
        loop_times += _loop_times()
        if not file.exists():
            raise ValueError(f"benchmarks.{benchmark.module} exited with {code}, and gave no figures")
        samples = json.loads(file.read_text())
    software = ", ".join(f"{each} {versions[each]}" for each in ("minik8s", "Python", *benchmark.versions))
    figures = "One round" if rounds == 1 else f"Medians of {rounds} rounds"
    caption = f"{figures} of `benchmarks.{benchmark.module} {shlex.join(arguments)}`, on {_machine()}, with {software}."
    caption += f" The empty loop took {statistics.median(loop_times):.2f} s."
    _write(PAGE, name, f"{tables.tables_by_direction(samples, benchmark.peers)}\n\n{caption}", options)
    if benchmark.readme:
        _write(README, name, benchmark.readme(samples, versions, _machine()), options)
    if code:  # as for a missed SLO
        raise ValueError(f"benchmarks.{benchmark.module} gave all its figures, but exited with {code}")


def _write(page: str, name: str, content: str, options: argparse.Namespace) -> None:
    print(f"\n{page} {'would get' if options.trial else 'gets'}:\n\n{content}\n", flush=True)
    text = tables.replace_block((ROOT / page).read_text(), name, content)
    if not options.trial:
        (ROOT / page).write_text(text)


def _end(number: int, _frame: object) -> None:
    """Unwind, and heed no further signals."""
    for each in _ENDINGS:
        signal.signal(each, signal.SIG_IGN)
    raise SystemExit(128 + number)


def main() -> int:
    options = _parse_options()
    if options.real:
        os.environ["PATH"] = f"{options.real}{os.pathsep}{os.environ['PATH']}"
    if problems := _problems(options):
        print(*(f"error: {problem}" for problem in problems), sep="\n", file=sys.stderr)
        print("Nothing was measured. --help says what to install.", file=sys.stderr)
        return 2
    for number in _ENDINGS:
        signal.signal(number, _end)
    failed = []
    with tempfile.TemporaryDirectory(prefix="publish-") as scratch:
        print("== preparing", flush=True)
        try:
            versions = _prepare(options, Path(scratch))
        except subprocess.CalledProcessError as error:
            raise SystemExit(f"error: {error} Nothing was measured.") from None
        for position, name in enumerate(options.tables, 1):
            print(f"== {name}, {position} of {len(options.tables)}", flush=True)
            began = time.monotonic()
            try:
                _publish(name, options, versions)
            except ValueError as error:
                print(f"error: {name}: {error}", file=sys.stderr)
                failed.append(name)
            print(f"== {name} took {time.monotonic() - began:.0f} s", flush=True)
    if failed:
        print(f"error: these failed; name them to run only them again: {' '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
