"""Plays lives of a cluster, and reports those that break a guarantee. It needs root."""

import argparse
import contextlib
import dataclasses
import json
import os
import shlex
import signal
import subprocess
import sys
import textwrap
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from minik8s.checkout import ROOT
from tests.lives import sandbox, scripts, surroundings
from tests.lives.scripts import Life


def _life(text):
    try:
        return Life.parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(error) from None


def _arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.lives", description=__doc__)
    add = parser.add_argument
    add("lives", nargs="*", type=_life, metavar="LIFE", help="such as 'rootless registry: backup-copy/kill@7'")
    add("--seed", type=int, default=0, help="the first seed (default: 0)")
    add("--seeds", type=int, default=0, help="play this many seeds")
    add("--steps", type=int, help="the steps of each life (default: 3, and 8 for --pairs)")
    add("--pairs", action="store_true", help="play the pairs of a feature and an operation that the results lack")
    add("--jobs", type=int, default=1, help="lives at a time (default: 1)")
    add("--minutes", type=float, default=float("inf"), help="begin no life after this time")
    add("--shrink", action="store_true", help="shorten each life that fails")
    add("--once", action="store_true", help="do not play a life again to rule out the machine's load")
    add("--list", action="store_true", help="only print the lives")
    add("--report", action="store_true", help="also print the failures of earlier runs, and the missing pairs")
    add("--retry", action="store_true", help="play the lives again whose last result is not a pass")
    add("--checkout", type=Path, default=ROOT, help="play the mk8s of another checkout")
    add(
        "--folder",
        type=Path,
        default=ROOT / "build/lives",
        help="for results.jsonl and the logs (default: build/lives)",
    )
    return parser.parse_args()


def describe(result):
    """Return a result that is not a pass, with the commands that led to it."""
    return "\n".join(
        [
            f"{result.outcome.upper()} in {result.failed_in}: {result.check}",
            textwrap.indent(result.message, "    "),
            "  the commands:",
            *(f"    {command}" for command in result.commands),
            f"  to repeat it: sudo .venv/bin/python -m tests.lives {shlex.quote(result.life)}",
            f"  the transcript and the logs: {result.folder}\n",
        ]
    )


class Run:
    def __init__(self, options):
        self.options = options
        self.folder = options.folder.resolve()
        self.checkout = options.checkout.resolve()
        self.file = self.folder / "results.jsonl"
        self.stop = threading.Event()
        self._end = time.monotonic() + 60 * options.minutes
        self._jobs = threading.Semaphore(options.jobs)
        self._door = threading.Lock()

    def results(self):
        lines = self.file.read_text().splitlines() if self.file.exists() else []
        return [sandbox.Result(**json.loads(line)) for line in lines]

    def open_failures(self):
        return [each for each in {each.life: each for each in self.results()}.values() if each.outcome != "passed"]

    def missing_pairs(self):
        played = (scripts.pairs_of(each.life.partition(":")[0].split(), each.passed) for each in self.results())
        return scripts.PAIRS.difference(*played)

    def lives(self):
        """Return each life to play, by its name."""
        options = self.options
        given = [*options.lives, *(Life.parse(each.life) for each in self.open_failures() if options.retry)]
        given += scripts.covering(self.missing_pairs(), options.seed, options.steps or 8) if options.pairs else []
        lives = {f"life-{os.getpid()}-{index}": life for index, life in enumerate(given, 1)}
        seeds = range(options.seed, options.seed + options.seeds)
        return lives | {f"seed-{seed}": scripts.from_seed(seed, options.steps or 3) for seed in seeds}

    @contextlib.contextmanager
    def _alone(self):
        """Wait until no other life is being played, and keep it so. The caller has one of the jobs."""
        self._jobs.release()
        with self._door:
            for _ in range(self.options.jobs):
                self._jobs.acquire()
        try:
            yield
        finally:
            for _ in range(self.options.jobs - 1):
                self._jobs.release()

    def play(self, name, life):
        with self._door:
            self._jobs.acquire()
        try:
            if self.stop.is_set() or time.monotonic() > self._end:
                return None
            arguments = (life, self.folder / name, self.checkout, self.stop)
            result = sandbox.play(*arguments) if self.options.once else sandbox.judge(*arguments, self._alone)
            if self.stop.is_set():
                return None
            with self.file.open("a") as file:
                file.write(json.dumps(dataclasses.asdict(result)) + "\n")
            print(f"{name}: {result.outcome}, {result.cpu:.0f} s of CPU in {result.wall:.0f} s: {life}", flush=True)
            if result.outcome != "passed":
                print(describe(result), flush=True)
            if result.outcome == "failed" and self.options.shrink:
                print(f"{name}, shortened:\n{describe(self._shrunk(life, result))}", flush=True)
            return result
        finally:
            self._jobs.release()

    def _shrunk(self, life, result):
        """Drop steps, faults and features for as long as the same guarantee breaks in the same operation."""
        folder = Path(result.folder)
        tried = {life}
        while candidate := next((each for each in life.simpler() if each not in tried), None):
            if self.stop.is_set() or time.monotonic() > self._end:
                break
            tried.add(candidate)
            found = sandbox.play(candidate, folder / f"shorter-{len(tried)}", self.checkout, self.stop)
            if (found.check, found.failed_in) == (result.check, result.failed_in):
                print(f"  it also fails as {candidate}", flush=True)
                life = candidate
                result = found
        return result

    def summarize(self, results):
        if self.options.report:
            for result in self.open_failures():
                print(describe(result))
        if results:
            counts = ", ".join(f"{count} {name}" for name, count in Counter(each.outcome for each in results).items())
            cpu = sum(each.cpu for each in results) / len(results)
            print(f"{counts}; {sum(len(each.faults) for each in results)} faults struck; {cpu:.0f} s of CPU a life")
        missing = self.missing_pairs()
        print(f"{len(scripts.PAIRS) - len(missing)} of {len(scripts.PAIRS)} pairs have passed, says {self.file}")
        features = defaultdict(list)
        for feature, operation in sorted(missing if self.options.report else ()):
            features[operation].append(feature)
        for operation, names in sorted(features.items()):
            print(f"  {operation} lacks {' '.join(names)}")


def main():
    options = _arguments()
    run = Run(options)
    lives = run.lives()
    if options.list:
        print(*(f"{name}: {life}" for name, life in lives.items()), sep="\n")
        return 0
    if lives and os.geteuid():
        sys.exit("a life needs namespaces of its own: run this with sudo")
    if lives:  # the launcher may have to install packages, and a life has no way out
        subprocess.run([run.checkout / "mk8s", "--help"], stdout=subprocess.DEVNULL, check=True)
    if any("previous" in life.features for life in lives.values()):
        surroundings.provide_previous_release()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: run.stop.set())
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(filter(None, pool.map(run.play, lives, lives.values())))
    run.summarize(results)
    return int(run.stop.is_set() or any(each.outcome in ("failed", "error") for each in results))


if __name__ == "__main__":
    sys.exit(main())
