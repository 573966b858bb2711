"""Runs ``mk8s ARGUMENTS``, and fails, is killed or gets Ctrl-C once a phase has done its work.

python -m tests.e2e.faultyphase fail|kill|interrupt PHASE ALL,THE,PHASES ARGUMENTS...

An empty list of phases is not checked.
"""

import dataclasses
import os
import signal
import sys

from minik8s.cli.__main__ import main
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.workflow import runner

INJECTED = "an injected fault"


def inject(fault, target, expected):
    run = runner.run

    def with_fault(phase):
        def faulty():
            phase.run()
            print(INJECTED, flush=True)
            if fault == "kill":
                os.kill(os.getpid(), signal.SIGKILL)
            if fault == "interrupt":  # as a terminal does
                os.killpg(0, signal.SIGINT)
            raise ClusterError(f"{target} failed")

        return dataclasses.replace(phase, run=faulty) if phase.name == target else phase

    def run_with_fault(phases, *arguments, **options):
        if options.get("is_part"):
            run(phases, *arguments, **options)
            return
        assert expected in ("", ",".join(phase.name for phase in phases)), "the test's table lacks a phase"
        runner.run = run
        run([with_fault(phase) for phase in phases], *arguments, **options)

    runner.run = run_with_fault


if __name__ == "__main__":
    if sys.argv[1] == "interrupt":
        os.setsid()
        signal.signal(signal.SIGINT, signal.default_int_handler)  # a script's background job ignores it
    inject(sys.argv[1], sys.argv[2], sys.argv[3])
    del sys.argv[1:4]
    raise SystemExit(main())
