"""A copy of the source that a test may edit, and commands on a pseudo-terminal."""

import contextlib
import os
import shutil
import subprocess
import sys

from minik8s import TOP_LEVEL
from minik8s.checkout import ROOT
from tests.waiting import eventually, stretched


class Terminal:
    """Runs a command with a controlling terminal."""

    def __init__(self, command, **options):
        master, slave = os.openpty()
        os.set_blocking(master, False)
        self._master = os.fdopen(master, "r+b", buffering=0)
        self._unread = ""
        streams = {"stdin": slave, "stdout": slave, "stderr": slave}
        self.process = subprocess.Popen(["setsid", "--ctty", *command], **streams, **options)
        os.close(slave)

    def type(self, text):
        self._master.write(text.encode())

    def expect(self, text):
        """Wait for the text, and skip the output up to its end."""

        def has_appeared():
            with contextlib.suppress(OSError):  # the command has ended
                output = (self._master.read(65536) or b"").decode(errors="replace")
                print(output, end="")
                self._unread += output
            return text in self._unread

        eventually(has_appeared, f"the terminal shows {text!r}", timeout=120)
        self._unread = self._unread.partition(text)[2]

    def close(self):
        """Hang up, and return the command's exit code."""
        self._master.close()
        return self.process.wait(stretched(120))


class SourceCopy:
    """A checkout with its own ``./mk8s`` and MK8S_HOME."""

    def __init__(self, folder):
        self.root = folder / "source"
        for name in ("minik8s", *TOP_LEVEL):
            shutil.copytree(ROOT / name, self.root / name, ignore=shutil.ignore_patterns("*.pyc.*"))
        (self.root / "mk8s").write_text(f'#!/bin/sh\nexec {sys.executable} -P -m minik8s.cli "$@"\n')
        (self.root / "mk8s").chmod(0o755)
        dropped = ("KUBECONFIG", "COLUMNS", "PYTEST")
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(dropped)}
        self.environment |= {"MK8S_HOME": str(folder / "home"), "PYTHONPATH": str(self.root)}
        self._terminals = []

    def run(self, script):
        options = {"cwd": self.root, "env": self.environment, "capture_output": True, "text": True}
        process = subprocess.run(["sh", "-ec", script], check=False, **options)
        assert process.returncode == 0, script + process.stdout + process.stderr
        return process.stdout

    def terminal(self, line):
        self._terminals.append(Terminal(line.split(), cwd=self.root, env=self.environment))
        return self._terminals[-1]

    def close(self):
        try:
            for terminal in self._terminals:
                terminal.close()
        finally:
            self.run("./mk8s down --purge")
