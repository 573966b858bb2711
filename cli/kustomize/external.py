"""Finds ``kustomize`` or ``kubectl`` on the PATH and runs it to build a kustomization."""

import os
import re
import shutil
import sys
from collections.abc import Iterator
from typing import NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.errors import CliError
from minik8s.util.formats import reader
from minik8s.util.host import programs

#: Set to ``builtin`` to ignore the programs on the PATH.
CHOICE = "MK8S_KUSTOMIZE"
#: The programs that led to this process. A ``kubectl`` may be a script that runs mk8s, which must not call it again.
_CALLERS = "MK8S_KUSTOMIZE_CALLERS"
_VERSION_TIMEOUT = 20


class _Tool(NamedTuple):
    name: str
    build: str
    version: tuple[str, ...]
    #: kubectl carried kustomize 2.0 until 1.20, and has ``labels`` and ``replacements`` from 1.22 (kustomize 4.2).
    oldest: tuple[int, int]


_TOOLS = (
    _Tool("kustomize", "build", ("version",), (4, 2)),
    _Tool("kubectl", "kustomize", ("version", "--client"), (1, 22)),
)


class Program(NamedTuple):
    path: str
    tool: _Tool

    def output(self, folder: str) -> bytes:
        """Run the program's build and return its YAML. Warnings go to stderr, and a failure raises CliError."""
        command = f"{self.path} {self.tool.build}"
        hint = f"({CHOICE}=builtin uses the built-in builder instead)"
        try:
            process = self._run(self.tool.build, f"./{folder}" if folder.startswith("-") else folder)
        except (OSError, ValueError) as error:
            raise CliError(f"cannot run {command}: {getattr(error, 'strerror', error)} {hint}") from None
        stderr = process.stderr.decode(errors="replace")
        if process.code:
            ending = f"exit status {process.code}" if process.code > 0 else f"signal {-process.code}"
            if diagnosis := re.search(r"^[Ee]rror: ", stderr, re.MULTILINE):
                sys.stderr.write(stderr[: diagnosis.start()])
                raise CliError(stderr[diagnosis.end() :].strip())
            raise CliError(f"{command} failed with {ending} {hint}\n{stderr}".strip())
        sys.stderr.write(stderr)
        return process.stdout

    def objects(self, folder: str) -> list[Object]:
        source = f"the output of {self.path} {self.tool.build}"
        try:
            documents = reader.documents(self.output(folder), source)
        except reader.ReadError as error:
            raise CliError(str(error)) from None
        for document in documents:
            if not isinstance(document.value, dict) or "kind" not in document.value:
                raise CliError(f"{source}: line {document.line}: not a Kubernetes object")
        return [document.value for document in documents]

    def outdated_version(self) -> str:
        """Return the program's version if it is too old, else an empty string. An unknown one counts as usable."""
        try:
            output = self._run(*self.tool.version, timeout=_VERSION_TIMEOUT).output
        except OSError:
            return ""
        match = re.search(r"(\d{1,4})\.(\d{1,4})\.\d+", output)
        if not match:
            return ""
        major_minor = (int(match[1]), int(match[2]))
        return match[0] if (1, 0) <= major_minor < self.tool.oldest else ""

    def _run(self, *words: str, timeout: float | None = None) -> programs.Result:
        environment = {**os.environ, _CALLERS: os.pathsep.join([*_callers(), self.path])}
        return programs.run([self.path, *words], env=environment, timeout=timeout)


def find() -> Program | None:
    """Return the first usable ``kustomize`` on the PATH, else the first such ``kubectl``. Warn about outdated ones."""
    choice = os.environ.get(CHOICE, "")
    if choice == "builtin":
        return None
    if choice:
        raise CliError(f"{CHOICE}={choice}: the only value is 'builtin'; unset it to use kustomize or kubectl")
    for program in _candidates():
        if not (version := program.outdated_version()):
            return program
        oldest = ".".join(map(str, program.tool.oldest))
        print(
            f"Warning: not building with {program.path}: version {version} is too old ({oldest} or newer is needed)",
            file=sys.stderr,
        )
    return None


def _callers() -> list[str]:
    return [path for path in os.environ.get(_CALLERS, "").split(os.pathsep) if path]


def _candidates() -> Iterator[Program]:
    seen = {os.path.realpath(path) for path in _callers()}
    for tool in _TOOLS:
        # A relative entry would run a program that came with the manifests.
        for directory in filter(os.path.isabs, os.get_exec_path()):
            if path := shutil.which(tool.name, path=directory):
                real = os.path.realpath(path)
                if real not in seen and os.path.basename(real) != "mk8s":
                    seen.add(real)
                    yield Program(path, tool)
