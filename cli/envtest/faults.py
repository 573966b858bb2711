"""Runs envtest's ``kube-apiserver`` with random faults, and reports them when the suite stops it.

    python -m minik8s.cli.envtest.faults SETTINGS REPEAT LOG COMMAND...

``SETTINGS`` is the JSON of ``PUT /debug/faults``; without a seed, each start draws one. ``REPEAT`` is the options of
``mk8s envtest`` without ``--faults``, as shell words. The report is appended to the file ``LOG``.
"""

import contextlib
import json
import os
import stat
import sys
import tempfile
import time
from collections.abc import Sequence

from minik8s.api import faultlog
from minik8s.cli.local import temporary as foreground


def main(argv: Sequence[str]) -> int:
    """Run the API server until the suite stops it, then report the injected faults and return its exit code."""
    encoded, repeat, log, *command = argv
    if {"-h", "--help"} & {*command}:  # envtest reads the help to learn the supported flags
        os.execv(command[0], command)
    settings = {"seed": str(int.from_bytes(os.urandom(3))), **json.loads(encoded)}
    with tempfile.NamedTemporaryFile("r", prefix="mk8s-faults-") as injected:
        command += [
            "--enable-fault-injection=true",
            f"--fault-injection-settings={json.dumps(settings)}",
            f"--fault-injection-log={injected.name}",
        ]
        code = foreground.run(command, dict(os.environ))
        entries = [json.loads(line) for line in injected if line.endswith("\n")]

    faults = [faultlog.InjectedFault(*(entry[key] for key in faultlog.InjectedFault._fields)) for entry in entries]
    summary = faultlog.summarize(faults, len(faults), int(settings["seed"]))
    repeat_hint = f"To repeat: mk8s envtest --faults={settings['seed']} {repeat}".rstrip()
    try:
        with open(log, "a") as file:
            file.write("\n".join([time.strftime("== %F %T"), summary, *map(str, faults), repeat_hint, ""]))
        log_note = f"Each fault is listed in {log}"
    except OSError as error:
        log_note = f"The faults could not be listed: {error}"
    _print_to_suite("\n".join([f"mk8s envtest: {summary}", *([log_note] if faults else []), repeat_hint, ""]))
    return code


def _print_to_suite(text: str) -> None:
    """Print to standard error. If that is discarded, as envtest does by default, print to the suite's own."""
    if not os.path.samestat(os.fstat(2), os.stat(os.devnull)):
        sys.stderr.write(text)
        return
    path = f"/proc/{os.getppid()}/fd/2"
    with contextlib.suppress(OSError):  # the report is in the log too
        # A regular file has an offset that cannot be shared, so the suite would write over the text.
        if not stat.S_ISREG(os.stat(path).st_mode):
            with open(os.open(path, os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY), "w") as suite:
                os.set_blocking(suite.fileno(), True)
                suite.write(text)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
