"""Runs ``mk8s ARGUMENTS``, and halts at one point, so that the player can inject a fault there.

python faulty.py SOCKET PHASE EFFECT ARGUMENTS...

An *effect* is a call that changes something outside the process, such as a rename, a new process or a connection. The
point is before effect number EFFECT of phase number PHASE, counted round, or at that phase's end if it has fewer.
With the PHASE -1, effects count from the command's start. There the command describes the point on the descriptor
SOCKET, and waits for an answer.
"""

import dataclasses
import mmap
import os
import sys

from minik8s.cli.__main__ import main
from minik8s.cluster.operations.workflow import runner

_EFFECTS = {"os.rename", "os.remove", "os.rmdir", "os.mkdir", "os.link", "os.symlink", "os.chmod", "os.truncate"}
_EFFECTS |= {"os.kill", "os.killpg", "os.fork", "os.posix_spawn", "subprocess.Popen", "socket.connect", "open"}
_COUNT, _HAS_PASSED = range(2)


class Point:
    """A rootless cluster's commands work in forks, so those count too. The daemons that a command starts do not."""

    def __init__(self, descriptor, effect):
        os.set_inheritable(descriptor, False)
        self._descriptor = descriptor
        self._effect = effect
        self._session = os.getsid(0)
        self._shared = memoryview(mmap.mmap(-1, 16)).cast("q")
        self._place = ""

    def count_from_here(self, place):
        self._place = place

    def audit(self, event, arguments):
        if event not in _EFFECTS or not self._place or os.getsid(0) != self._session:
            return
        is_reading = event == "open" and not arguments[2] & (os.O_WRONLY | os.O_RDWR)
        if not is_reading and "__pycache__" not in str(arguments[:1]):
            self._shared[_COUNT] += 1
            if self._shared[_COUNT] == self._effect:
                subject = arguments[1] if event == "socket.connect" else arguments[:1] and arguments[0]
                self.halt(f"before effect {self._effect}: {event} {str(subject or '')[-100:]}")

    def halt(self, detail):
        if not self._shared[_HAS_PASSED]:
            self._shared[_HAS_PASSED] = True
            os.write(self._descriptor, f"in {self._place}, {detail}".encode(errors="replace"))
            os.read(self._descriptor, 1)

    def report_a_miss(self):
        if not self._shared[_HAS_PASSED]:
            print(f"[no fault: {self._shared[_COUNT]} effects of {self._effect}]", file=sys.stderr)


def count_in_phase(point, index):
    run = runner.run

    def counting(phase):
        def counted():
            point.count_from_here(f"the phase {phase.name}")
            phase.run()
            point.halt("at its end")

        return dataclasses.replace(phase, run=counted)

    def run_with_point(phases, *arguments, **options):
        if not options.get("is_part"):
            runner.run = run
            phases = list(phases)
            phases[index % len(phases)] = counting(phases[index % len(phases)])
        run(phases, *arguments, **options)

    runner.run = run_with_point


if __name__ == "__main__":
    point = Point(int(sys.argv[1]), int(sys.argv[3]))
    if int(sys.argv[2]) < 0:
        point.count_from_here("the command")
    else:
        count_in_phase(point, int(sys.argv[2]))
    sys.addaudithook(point.audit)
    del sys.argv[1:4]
    code = main()
    point.report_a_miss()
    raise SystemExit(code)
