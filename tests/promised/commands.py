"""Asks ``mk8s`` for help, or lets it parse command lines, without running any command.

It is a program, because it forbids its process every effect for good: it reads a JSON list of command lines, and
prints what each has printed. It runs on any release.
"""

import contextlib
import io
import json
import os
import re
import runpy
import subprocess
import sys
import tempfile

#: A parser that gets to this flag has taken all before it, and ends the command.
UNKNOWN = "--zzz-unknown"
_EFFECTS = re.compile(r"subprocess|socket\.(bind|connect)|os\.(exec|fork|kill|mkdir|posix_spawn|remove|rename|system)")


class _Ran(BaseException):
    pass


def outputs(lines):
    """Return what ``mk8s`` prints for each list of arguments."""
    with tempfile.TemporaryDirectory() as home:
        environment = {"HOME": home, "MK8S_HOME": home, "COLUMNS": "1000", "NO_COLOR": "1", "PYTHONUTF8": "1"}
        command = [sys.executable, "-P", "-B", __file__]
        return json.loads(subprocess.check_output(command, input=json.dumps(lines).encode(), env=environment, cwd=home))


def flags(help_text):
    """Return the flags that a help text describes."""
    heads = re.findall(r"(?m)^ {2,6}(-\S.*?)(?::\s|  |$)", help_text)
    return sorted(
        {flag for head in heads for flag in re.findall(r"(?:^|, )(--?[A-Za-z][\w-]*)", head)} - {"-h", "--help"}
    )


def with_unknown_flag(line):
    end = line.index("--") if "--" in line else len(line)
    return [*line[:end], UNKNOWN, *line[end:]]


def parses(line, output):
    """Return whether the output of ``with_unknown_flag(line)`` objects to that flag, and to no other."""
    objection = next((each for each in output.splitlines() if UNKNOWN in each), "")
    return bool(objection) and not {word for word in line if word.startswith("-")} & set(objection.split())


def _forbid_effects(event, _arguments):
    if _EFFECTS.match(event):
        raise _Ran(event)


def _printed(line):
    sys.argv[1:] = line
    output = io.StringIO()
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output), contextlib.suppress(SystemExit):
        try:
            runpy.run_module("minik8s.cli", run_name="__main__")
        except _Ran as effect:
            return f"the command began to run: {effect}"
    return output.getvalue()


if __name__ == "__main__":
    asked = json.load(sys.stdin)
    sys.addaudithook(_forbid_effects)
    print(json.dumps(list(map(_printed, asked))), flush=True)
    os._exit(0)
