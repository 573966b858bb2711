"""The program behind ``mk8s scenario simulate``, which starts it with a fixed ``PYTHONHASHSEED``."""

import argparse
import asyncio
import gc
import multiprocessing
import os
import shlex
import signal
import sys
import time
from collections.abc import Iterator
from datetime import datetime
from functools import partial
from typing import NoReturn, override

from minik8s.scenario import ScenarioError, loader
from minik8s.scenario.model import Scenario
from minik8s.simulation.errors import Violation
from minik8s.simulation.faults import KINDS
from minik8s.simulation.loop import VirtualTimeLoop
from minik8s.simulation.scenarios import Settings, Summary, simulate
from minik8s.simulation.simulation import DEFAULT_START
from minik8s.util.formats.printable import printable
from minik8s.util.host import system

_COMMAND = ("mk8s", "scenario", "simulate")
_EXIT_VIOLATION = 1
_EXIT_BAD_INPUT = 2


def _parse_faults(text: str) -> tuple[str, ...]:
    kinds = {"all": KINDS, "none": ()}.get(text, tuple(text.split(",")))
    if unknown := [kind for kind in kinds if kind not in KINDS]:
        raise argparse.ArgumentTypeError(
            f"there is no fault {unknown[0]!r}: use all, none or some of {','.join(KINDS)}"
        )
    return tuple(kind for kind in KINDS if kind in kinds)


def _parse_start(text: str) -> datetime:
    try:
        start = datetime.fromisoformat(text)
    except ValueError:
        start = None
    if start is None or start.tzinfo is None or not 1971 <= start.year <= 2200:
        raise argparse.ArgumentTypeError(f"{text!r}: want a time from 1971 to 2200, such as 2028-02-28T23:00:00Z")
    return start


class _Parser(argparse.ArgumentParser):
    @override
    def error(self, message: str) -> NoReturn:
        self.exit(_EXIT_BAD_INPUT, f"error: {printable(message.removeprefix('argument '))}\n")


def _parse(argv: list[str] | None) -> argparse.Namespace:
    parser = _Parser(prog=" ".join(_COMMAND), allow_abbrev=False)
    parser.add_argument("file")
    parser.add_argument("--trace", action="store_true")
    for name, default in (("--seed", 0), ("--seeds", 1), ("--etcd", 0), ("--apiservers", 0)):
        parser.add_argument(name, type=int, default=default)
    parser.add_argument("--faults", type=_parse_faults, default=KINDS)
    parser.add_argument("--start", type=_parse_start, default=DEFAULT_START)
    options = parser.parse_args(argv)
    if options.seed < 0 or options.seeds < 1:
        parser.error("--seed must be at least 0, and --seeds at least 1")
    if options.trace and options.seeds > 1:
        parser.error("--trace shows one run: leave out --seeds")
    return options


def _repeat_command(file: str, seed: int, settings: Settings) -> str:
    """Return the command that runs one seed again and prints its trace."""
    flags = [f"--{name}={count}" for name in ("etcd", "apiservers") if (count := getattr(settings, name))]
    if settings.faults != KINDS:
        flags.append(f"--faults={','.join(settings.faults) or 'none'}")
    if settings.start != DEFAULT_START:
        flags.append(f"--start={settings.start.isoformat()}")
    return printable(shlex.join([*_COMMAND, file, "--seed", str(seed), *flags, "--trace"]))


def _print_trace(line: str) -> None:
    try:
        print(line)
    except BrokenPipeError:  # as after `| head`
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        _terminate(signal.SIGPIPE, None)


def _report(text: str) -> None:
    print("\n".join(map(printable, text.splitlines())), file=sys.stderr, flush=True)


def _describe(seed: int, summary: Summary) -> str:
    topology = summary.topology
    sizes = f"nodes={topology.nodes} etcd={topology.etcd} apiservers={topology.apiservers}"
    return (
        f"seed {seed}: no guarantee broken ({summary.faults} faults, {summary.writes} writes, "
        f"{summary.seconds:.0f} virtual seconds; {sizes})"
    )


def _run_one(options: argparse.Namespace, scenario: Scenario, settings: Settings) -> int:
    """Run one seed in this process, report its outcome, and return the exit code."""
    seed = options.seed
    trace = _print_trace if options.trace else None
    repeat = _repeat_command(options.file, seed, settings)

    def on_phase(title: str) -> None:
        if not trace:  # which has such lines of its own
            _report(f"done: {title}")

    try:
        summary = simulate(scenario, seed, settings, trace=trace, repeat=repeat, on_phase=on_phase)
    except Violation as violation:
        sys.stdout.flush()
        _report(str(violation))
        return _EXIT_VIOLATION
    sys.stdout.flush()
    _report(_describe(seed, summary))
    return 0


def _run_in_worker(file: str, scenario: Scenario, settings: Settings, seed: int) -> str:
    """Run one of many seeds in a worker, and return the text of its violation; empty if there is none."""
    try:
        simulate(scenario, seed, settings, repeat=_repeat_command(file, seed, settings))
    except Violation as violation:
        return str(violation)
    finally:
        gc.collect()
    return ""


def _prepare_worker() -> None:
    # Ctrl-C reaches the workers as the pool's SIGTERM, once, so that it cannot interrupt their clean-up.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, _terminate)  # a spawned worker has not inherited it


def _outcomes(options: argparse.Namespace, scenario: Scenario, settings: Settings) -> Iterator[str]:
    """Yield the outcome of each seed in order, running one on each CPU."""
    seeds = range(options.seed, options.seed + options.seeds)
    workers = min(system.cpu_count(), len(seeds))
    with multiprocessing.get_context("fork" if system.LINUX else "spawn").Pool(workers, _prepare_worker) as pool:
        yield from pool.imap(partial(_run_in_worker, options.file, scenario, settings), seeds)
        pool.close()
        pool.join()


def _run_many(options: argparse.Namespace, scenario: Scenario, settings: Settings) -> int:
    """Run a range of seeds in worker processes, report violations and progress, and return the exit code."""
    began = time.monotonic()
    broken = 0
    report_every = max(1, min(options.seeds // 10, 50))
    for done, outcome in enumerate(_outcomes(options, scenario, settings), 1):
        if outcome:
            broken += 1
            _report(outcome)
        if not done % report_every or done == options.seeds:
            _report(
                f"{done} of {options.seeds} seeds run, {broken} broke a guarantee ({time.monotonic() - began:.0f} s)"
            )
    return _EXIT_VIOLATION if broken else 0


def _terminate(number: int, frame: object) -> None:
    """Exit on a signal. A running simulation first ends its callback, whose code might swallow the exception."""
    loop = asyncio._get_running_loop()
    if not isinstance(loop, VirtualTimeLoop):
        raise SystemExit(128 + number)
    loop.fail(SystemExit(128 + number))


def main(argv: list[str] | None = None) -> int:
    """Simulate a scenario. Return 0, or 1 if a guarantee was broken, or 2 for bad input."""
    options = _parse(argv)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, _terminate)
    settings = Settings(options.faults, options.etcd, options.apiservers, options.start)
    try:
        scenario = loader.load(options.file)
        try:
            settings.topology(scenario, options.seed)
        except ValueError as error:
            raise ScenarioError(str(error)) from None
        return (_run_one if options.seeds == 1 else _run_many)(options, scenario, settings)
    except ScenarioError as error:
        _report(f"error: {error}")
        return _EXIT_BAD_INPUT


if __name__ == "__main__":
    # A spawned worker finds its functions by their module's name, and its own __main__ is another module.
    from minik8s.simulation.__main__ import main as importable_main

    sys.exit(importable_main())
