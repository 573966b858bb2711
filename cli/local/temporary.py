"""``mk8s with [flags of up] -- COMMAND``: runs a command with a temporary cluster."""

import asyncio
import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import sys

from minik8s.api import faultlog
from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.local import apparmor, faultflags, up_config
from minik8s.cli.local.clusterflags import ClusterFlags
from minik8s.cli.local.faultflags import FaultFlags
from minik8s.cli.local.reporting import interrupt, report
from minik8s.cli.local.up import apply_and_wait, deadline_of, up_options
from minik8s.cluster.operations import apifaults
from minik8s.cluster.operations.lifecycle import temporary
from minik8s.cluster.operations.lifecycle.up import Result
from minik8s.cluster.progress import Progress
from minik8s.kubeclient.config.environment import isolated
from minik8s.kubeclient.transport.wire import TransportError

#: The signals that are forwarded to the command.
_FORWARDED = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2}
_NOT_FOUND = 127
#: How many of the latest faults the report of a failure lists.
_LISTED_FAULTS = 60


class WithFlags(FaultFlags, ClusterFlags):
    program: list[str] = flags.command_after_dash(is_required=True)
    name = temporary.NAME


@declare_local(
    "with",
    WithFlags,
    "Start a cluster, run COMMAND with KUBECONFIG set to it, remove the cluster, and exit with the command's exit "
    "code.",
    usage="[flags] -- COMMAND [ARGUMENT...]",
)
def main(options: WithFlags) -> int:
    """Run the command after ``--`` with a temporary cluster and return its exit code. Progress goes to stderr."""
    options.check()
    faultflags.check(options)
    command = options.program
    if options.faults == "random":
        options.faults = int.from_bytes(os.urandom(3))
    if shutil.which(command[0]) is None:
        print(f"error: {command[0]}: there is no such command", file=sys.stderr)
        return _NOT_FOUND

    signal.signal(signal.SIGTERM, interrupt)
    try:
        return _with_cluster(options, command, options.argv[: -len(command) - 1])
    except Exception as error:
        apparmor.offer_profile(error)
        return report(error)


def _with_cluster(options: WithFlags, command: list[str], own_argv: list[str]) -> int:
    """Start the cluster, run the command, and remove the cluster. ``own_argv`` are the arguments before ``--``."""
    file = up_config.read(options)
    progress = Progress(sys.stderr)
    deadline = deadline_of(options)
    wanted = up_options(options)
    if options.faults is not None:
        wanted.config.fault_injection = True
    cluster = temporary.start(wanted, progress, file)
    try:
        if options.filename:
            with contextlib.redirect_stdout(sys.stderr):
                code = apply_and_wait(options, Result(cluster.home, cluster.spec, True), progress, deadline)
            if code:
                return code
        if isinstance(options.faults, int):
            return _run_with_faults(cluster, options.faults, options, command, own_argv)
        return run(command, isolated(cluster.environment))
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)  # do not leave the cluster half removed
        cluster.stop()


def _run_with_faults(
    cluster: temporary.Temporary, seed: int, options: WithFlags, command: list[str], own_argv: list[str]
) -> int:
    """Run the command under random faults, and print what struck. If it fails, also print how to repeat the run."""
    client = apifaults.FaultClient(cluster.home)
    spared = faultflags.spared(options)
    asyncio.run(client.configure(str(seed), spared, rates=faultflags.rates(options, faultflags.ALL_KINDS)))
    print(f"faults are enabled for this cluster with --faults={seed}", file=sys.stderr)
    code = run(command, isolated(cluster.environment))
    try:
        statuses = asyncio.run(client.call("GET"))
        faults = asyncio.run(client.log())
    except TransportError as error:
        lines = [f"the log of faults cannot be read: {error}"]
    else:
        lines = [faultlog.summarize(faults, sum(status["injected"] for status in statuses), seed)]
        if not faults:
            lines.append(_explain_no_faults(sum(status["requests"] for status in statuses), spared))
        elif code:
            lines += ["The latest:", *map(str, faults[-_LISTED_FAULTS:])]
    if code:
        program = os.environ.get("MK8S_COMMAND", "mk8s")
        repeat = shlex.join([program, "with", f"--faults={seed}", *faultflags.without_seed(own_argv), "--", *command])
        lines.append(f"To repeat: {repeat}")
    print("\n".join(lines), file=sys.stderr)
    return code


def _explain_no_faults(requests: int, spared: list[str]) -> str:
    if requests:
        return f"None of {requests} requests drew one. Try another seed, or raise --fault-rates."
    exception = f", apart from the spared clients (--fault-spare={','.join(spared)})" if spared else ""
    return (
        f"No program used this cluster{exception}.\n"
        'An envtest suite starts its own API server: run it with KUBEBUILDER_ASSETS="$(mk8s envtest --faults)".'
    )


def run(command: list[str], environment: dict[str, str]) -> int:
    """Run a command until it exits, and return its exit code as a shell would.

    Signals from other processes are forwarded. Terminal signals (Ctrl-C) are not, since the command receives them
    directly.
    """
    child_handler = signal.signal(signal.SIGCHLD, lambda *_: None)  # macOS discards it otherwise, even while blocked
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {*_FORWARDED, signal.SIGCHLD})
    try:
        process = subprocess.Popen(
            command, env=environment, preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, before)
        )
        while process.poll() is None:
            number, is_from_terminal = _next_signal()
            if number != signal.SIGCHLD and not is_from_terminal:
                process.send_signal(number)
        return process.returncode if process.returncode >= 0 else 128 - process.returncode
    finally:
        for number in signal.sigpending() & _FORWARDED:
            signal.sigwait({number})  # discard it: it was meant for the command
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
        signal.signal(signal.SIGCHLD, child_handler)


def _next_signal() -> tuple[int, bool]:
    """Wait for a blocked signal, and return its number and whether the terminal has sent it."""
    numbers = {*_FORWARDED, signal.SIGCHLD}
    if hasattr(signal, "sigwaitinfo"):
        caught = signal.sigwaitinfo(numbers)
        return caught.si_signo, not caught.si_pid
    number = signal.sigwait(numbers)  # macOS does not name the sender
    return number, number in (signal.SIGINT, signal.SIGQUIT) and _is_in_foreground()


def _is_in_foreground() -> bool:
    try:
        with open("/dev/tty", "rb", buffering=0) as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:  # there is no controlling terminal
        return False
