"""Records the README's picture in a real terminal, as a plain user. It needs root, curl and npm.

sudo .venv/bin/python -m tests.docs.recording
"""

import codecs
import json
import os
import select
import subprocess
import termios
import time

from minik8s.checkout import ROOT
from tests.docs.reader import HELLO_ANSWERS, plain_users_clone

PICTURE = ROOT / "docs/user/terminal.svg"
COLUMNS = 112
ROWS = 24
_PROMPT = "\x1b[1;32m$\x1b[0m "
_SECONDS_PER_KEY = 0.03
_TIMEOUT = 60
#: Each command, what it must print, and the seconds that a viewer gets to read that.
_STEPS = (
    ("./mk8s up -f examples/01-hello.yaml", HELLO_ANSWERS, 2),
    ("curl http://127.0.0.1:30080/", "Hello from hello-", 2.5),
    ("clear; ./mk8s kill scheduler", "scheduler", 2.5),
    ("./mk8s status", "scheduler", 4),
    ("clear; ./mk8s set resources deployment hello --requests=cpu=500", "updated", 1),
    ("./mk8s why", "Insufficient cpu", 7),
)


class _Recorder:
    """Types into a shell, and keeps its output with the times, as the events of an asciicast."""

    def __init__(self, master):
        self.events = []
        self._master = master
        self._began = time.monotonic()
        self._decoder = codecs.getincrementaldecoder("utf-8")()

    def read(self, seconds):
        """Return what the terminal prints in that time."""
        first = len(self.events)
        deadline = time.monotonic() + seconds
        while select.select([self._master], [], [], max(0, deadline - time.monotonic()))[0]:
            text = self._decoder.decode(os.read(self._master, 65536))
            self.events.append((round(time.monotonic() - self._began, 2), "o", text))
        return "".join(text for _, _, text in self.events[first:])

    def run(self, command):
        """Type a command, and return its output once the prompt is back."""
        for key in command:
            os.write(self._master, key.encode())
            self.read(_SECONDS_PER_KEY)
        os.write(self._master, b"\n")
        return self.await_prompt()

    def await_prompt(self):
        output = ""
        deadline = time.monotonic() + _TIMEOUT
        while not output.endswith(_PROMPT):
            assert time.monotonic() < deadline, output
            output += self.read(0.05)
        return output

    def pause(self, seconds):
        self.read(seconds)
        self.events.append((round(time.monotonic() - self._began, 2), "o", ""))  # so that the last screen lasts too


def _record(source):
    master, slave = os.openpty()
    termios.tcsetwinsize(slave, (ROWS, COLUMNS))
    environment = source.environment | {"PS1": _PROMPT, "TERM": "xterm"}
    command = ["nsenter", f"--net={source.network}", "setsid", "--ctty", "sh"]
    with subprocess.Popen(command, stdin=slave, stdout=slave, stderr=slave, cwd=source.root, env=environment):
        os.close(slave)
        try:
            recorder = _Recorder(master)
            recorder.await_prompt()
            for line, expected, seconds in _STEPS:
                output = recorder.run(line)
                print(f"$ {line}{output.removesuffix(_PROMPT)}", end="")
                assert expected in output
                recorder.pause(seconds)
        finally:
            os.close(master)
    return recorder.events


def main():
    with plain_users_clone() as source:
        events = _record(source)
    # The clusters' folder is a temporary one, which stands for a user's.
    events = [(at, kind, text.replace(source.environment["MK8S_HOME"], "~/.mk8s")) for at, kind, text in events]
    cast = "\n".join(map(json.dumps, [{"version": 2, "width": COLUMNS, "height": ROWS}, *events]))
    render = ["npx", "--yes", "svg-term-cli@2.1.1", "--window", "--no-cursor", f"--out={PICTURE}"]
    subprocess.run(render, input=cast, text=True, check=True)
    print(PICTURE.relative_to(ROOT))


if __name__ == "__main__":
    main()
