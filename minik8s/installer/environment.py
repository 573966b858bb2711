"""Creates or updates the environment, and leaves the stamps by which ``./mk8s`` knows that it is up to date.

``.mk8s-root`` holds the checkout's path, and ``.mk8s-EXTRA`` is a copy of the ``pyproject.toml`` from which that extra
was installed (``base`` stands for no extra). ``.mk8s-lock`` is a copy of the lock file. They are written last, so that
an installation which did not finish is run again.
"""

import configparser
import contextlib
import fcntl
import os
import re
import shutil
import signal
import subprocess
import sys
import sysconfig
import tempfile
import threading
import time
import tomllib
from pathlib import Path
from typing import Any
from venv import EnvBuilder

import minik8s
from minik8s.apiserver.openapi import descriptions
from minik8s.installer import InstallError, bytecode, editable, index, lock, packages, say
from minik8s.installer.pipconfig import PipConfig
from minik8s.util.optional import installable


def main(root: str, venv: str, extra: str) -> int:
    """Install the checkout's dependencies and those of ``extra`` into ``venv``, and return the exit code."""
    os.umask(0o022)  # others may run this checkout too, after sudo has installed into it
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        Environment(Path(root), Path(venv)).ensure(extra)
    except KeyboardInterrupt:
        say("interrupted; the next call finishes the installation")
        return 130
    except (InstallError, OSError, ValueError, configparser.Error) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 0


class Environment:
    """The virtual environment ``venv`` for the checkout at ``root``."""

    def __init__(self, root: Path, venv: Path) -> None:
        self._root = root
        self._venv = venv
        self._pyproject = root / "pyproject.toml"
        self._lock_file = root / lock.FILE
        self._python = venv / "bin/python"
        self._site_packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(venv)}))

    def ensure(self, extra: str) -> None:
        """Install ``extra`` unless it is there. Of two calls at once the second waits, and then finds the work done."""
        project = tomllib.loads(self._pyproject.read_text(encoding="utf-8"))["project"]
        extras = {"base": [], **project["optional-dependencies"]}
        if extra not in extras:
            raise InstallError(f"minik8s has no extra {extra!r}, only: {', '.join(project['optional-dependencies'])}")
        self._venv.mkdir(parents=True, exist_ok=True)
        with open(self._venv / ".installing", "w") as mutex:  # not ".lock", which uv waits for
            try:
                fcntl.flock(mutex, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                say(f"waiting for another call, which is installing into {self._venv}")
                fcntl.flock(mutex, fcntl.LOCK_EX)
            if not self._works():
                self._create()
            if not self._is_installed(extra):
                self._install(project, extra)
                self._stamp([name for name, needs in extras.items() if set(needs) <= set(extras[extra])])
            elif not self._is_registered():  # the checkout was moved or copied, with its packages
                self._register(project)
            if not self._is_registered():
                (self._venv / ".mk8s-root").write_bytes(os.fsencode(f"{self._root}\n"))

    def _is_installed(self, extra: str) -> bool:
        same_pins = not self._lock_file.exists() or self._stamp_holds("lock", self._lock_file.read_bytes())
        return same_pins and self._stamp_holds(extra, self._pyproject.read_bytes())

    def _is_registered(self) -> bool:
        return self._stamp_holds("root", os.fsencode(f"{self._root}\n"))

    def _stamp_holds(self, name: str, content: bytes) -> bool:
        try:
            return (self._venv / f".mk8s-{name}").read_bytes() == content
        except FileNotFoundError:
            return False

    def _works(self) -> bool:
        if not (self._python.exists() and self._site_packages.is_dir()):
            return False
        return subprocess.run([self._python, "-I", "-c", ""], capture_output=True, check=False).returncode == 0

    def _create(self) -> None:
        """Create the environment, or renew one whose Python was removed or upgraded away."""
        self._remove_stamps()
        if Path(sys.prefix) != self._venv:  # unless we are running on it
            for interpreter in self._venv.glob("bin/python*"):
                if interpreter.name == "python" or interpreter.name.startswith("python3"):
                    interpreter.unlink()
        EnvBuilder(symlinks=True).create(self._venv)

    def _install(self, project: dict[str, Any], extra: str) -> None:
        """Install the packages, register the checkout, compile it, and fetch the field descriptions."""
        began = time.monotonic()
        say(f"installing minik8s ({extra}) into {self._venv}: this happens once")
        config = PipConfig.load(self._venv)
        with contextlib.ExitStack() as on_failure, tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
            # Compiling our own code and fetching the descriptions overlap the downloads of the packages.
            if os.access(self._root, os.W_OK):
                source_folders = [self._root / name for name in ("minik8s", *minik8s.TOP_LEVEL)]
                on_failure.callback(bytecode.compile_in_background(self._python, source_folders).kill)
            # The development tools include the package that has the descriptions.
            needs_descriptions = extra != "dev" and not descriptions.is_installed(self._venv)
            prefetch = threading.Thread(target=self._prefetch_descriptions, args=(config, Path(scratch)), daemon=True)
            if needs_descriptions:
                prefetch.start()

            packages.install(self._venv, self._site_packages, config, self._requirements(extra))
            self._register(project)
            say("compiling what a start imports")
            if error := bytecode.compile_start(self._python):
                say(f"the first start will be slower: {error}")
            if needs_descriptions:
                prefetch.join(1)
                if prefetch.is_alive():
                    say("fetching the field descriptions that explain shows")
                    prefetch.join()
                self._ensure_descriptions()
            on_failure.pop_all()

        if extra != "dev":  # most of its thousands of modules are never imported
            bytecode.compile_in_background(self._python, [self._site_packages])
        say(f"installed in {time.monotonic() - began:.1f} s")

    def _requirements(self, extra: str) -> packages.Requirements:
        groups = list(dict.fromkeys(["pip", "base", extra]))
        ranges = lock.ranges(self._root)
        wanted = [line for group in groups for line in ranges[group]]
        usable = installable(wanted)
        try:
            pins = lock.pins(self._root, groups)
        except lock.DoesNotFit as reason:
            say(lock.fallback_notice(reason))
            pins = []
        unusable = {_name(line) for line in wanted if line not in usable}
        return packages.Requirements(usable, [pin for pin in pins if _name(pin) not in unusable])

    def _register(self, project: dict[str, Any]) -> None:
        editable.register(self._root, self._venv, self._site_packages, project)
        if subprocess.run([self._python, "-I", "-m", "minik8s.checkout"], check=False).returncode:
            raise InstallError(f"cannot link the checkout into {self._venv} (the message is above)")

    def _prefetch_descriptions(self, config: PipConfig, scratch: Path) -> None:
        """Install the descriptions without pip. If that fails, :meth:`_ensure_descriptions` tries pip and reports."""
        if config.no_index or config.untranslated:
            return
        with contextlib.suppress(InstallError, LookupError, OSError):
            wheel = scratch / "descriptions.whl"
            index.download(config, descriptions.PACKAGE, (descriptions.VERSION.removeprefix("v"), "2"), wheel)
            descriptions.install_from_wheel(wheel, self._venv)

    def _ensure_descriptions(self) -> None:
        """Fetch the descriptions with pip unless they are there. A cluster works without them."""
        command = [str(self._python), "-I", "-m", descriptions.__name__]
        if not descriptions.is_installed(self._venv) and subprocess.run(command, check=False).returncode:
            say(f"explain will show no descriptions; to retry: {' '.join(command)}")

    def _stamp(self, extras: list[str]) -> None:
        if not self._is_installed("base"):  # else the extras that were installed earlier are still right
            self._remove_stamps()
        for extra in extras:
            shutil.copy2(self._pyproject, self._venv / f".mk8s-{extra}")
        if self._lock_file.exists():
            shutil.copy2(self._lock_file, self._venv / ".mk8s-lock")

    def _remove_stamps(self) -> None:
        for stamp in self._venv.glob(".mk8s-*"):
            stamp.unlink()


def _name(requirement: str) -> str:
    return re.split(r"[^\w.-]", requirement, maxsplit=1)[0]
