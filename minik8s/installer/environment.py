"""Installs the lock file's packages with uv, and then writes the stamps by which ``./mk8s`` knows that it is done."""

import configparser
import contextlib
import fcntl
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import sysconfig
import zipfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from venv import EnvBuilder

from minik8s import TOP_LEVEL, checkout
from minik8s.apiserver.openapi import descriptions
from minik8s.installer import lock
from minik8s.installer.index import Index
from minik8s.util.optional import installable

_OTHER_WAY = "Call ./mk8s again, or let pip choose the versions: run `pip install .` in an environment of your own."


def main(root: str, venv: str, extra: str) -> int:
    """Bring ``venv`` up to date for the checkout and its ``extra``, and return the exit code."""
    os.umask(0o022)  # others may run this checkout too, after sudo has installed into it
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with exclusive(Path(venv)):
            _update(Path(root), Path(venv), extra)
    except KeyboardInterrupt:
        print("mk8s: interrupted; the next call finishes the installation")
        return 130
    except (LookupError, OSError, ValueError, configparser.Error) as error:
        print(f"error: {error}")
        return 1
    return 0


@contextlib.contextmanager
def exclusive(folder: Path) -> Iterator[None]:
    """Create a folder, and keep other installers out of it during the block."""
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / ".installing", "w") as mutex:  # not ".lock", which uv waits for
        try:
            fcntl.flock(mutex, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"mk8s: waiting for another call, which is installing into {folder}")
            fcntl.flock(mutex, fcntl.LOCK_EX)
        yield


def run_uv(root: str, venv: str, *arguments: str) -> int:
    """Run uv with pip's settings, and return its exit code. ``./mk8s`` calls this to get a newer Python."""
    try:
        return subprocess.call([find_uv(Path(root), Path(venv), Index(Path(venv))), *arguments])
    except KeyboardInterrupt:
        return 130
    except (LookupError, OSError, ValueError, configparser.Error) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


def _update(root: Path, venv: Path, extra: str) -> None:
    groups: dict[str, list[str]] = lock.ranges(root) | {"base": []}
    if extra not in groups:
        raise LookupError(f"minik8s has no extra {extra!r}: see optional-dependencies in pyproject.toml")
    pins = lock.pins(root, ["pip", "base", extra])
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(venv)}))
    # Its Python may be gone, or too old. The packages of an earlier one stay, for the clusters that still run on it.
    if not packages.is_dir() or _version(venv / "bin/python")[:2] != [*sys.version_info[:2]]:
        for path in [*venv.glob(".mk8s-*"), venv / "bin/python", *venv.glob("bin/python3*")]:
            path.unlink(missing_ok=True)
        EnvBuilder(symlinks=True).create(venv)
    stamp = venv / ".mk8s-lock"
    has_same_pins = stamp.exists() and stamp.read_bytes() == (root / lock.FILE).read_bytes()
    extras = {name for name in groups if has_same_pins and (venv / f".mk8s-{name}").exists()}
    if extra not in extras:
        print(f"mk8s: installing minik8s ({extra}) into {venv}: this happens once")
        _install(root, venv, packages, installable(pins), is_dev=extra == "dev" or (packages / "mypy").exists())
        extras |= {name for name in groups if set(groups[name]) <= set(groups[extra])}
    checkout.register(venv, packages)
    for name in groups.keys() - extras:
        (venv / f".mk8s-{name}").unlink(missing_ok=True)
    for name in extras:
        shutil.copy2(root / "pyproject.toml", venv / f".mk8s-{name}")
    shutil.copy2(root / lock.FILE, stamp)
    (venv / ".mk8s-root").write_bytes(os.fsencode(f"{root}\n"))


def _install(root: Path, venv: Path, packages: Path, pins: list[str], *, is_dev: bool) -> None:
    index = Index(venv)
    folders = own_folders(root) + [packages] * (not is_dev)  # most modules of the development tools are never imported
    with compiling(venv, root, folders):
        needs_descriptions = not (is_dev or descriptions.is_installed(venv))  # the development tools include them
        pin = _pin(root, "dev", descriptions.PACKAGE)
        wheel = needs_descriptions and ThreadPoolExecutor().submit(index.download, pin)
        try:
            uv = find_uv(root, venv, index)
        except LookupError as error:
            raise LookupError(f"{error}. Or put uv on the PATH. {_OTHER_WAY}") from None
        if code := install_packages(uv, venv, index, pins).returncode:
            raise OSError(f"uv could not install the files of {lock.FILE} (exit code {code}). {_OTHER_WAY}")
    try:
        if wheel:
            descriptions.install_from_wheel(wheel.result(), venv)
    except LookupError as error:
        print(f"mk8s: explain has no descriptions: {error}; retry: {venv}/bin/python -m {descriptions.__name__}")


def install_packages(
    uv: str, venv: Path, index: Index, pins: list[str], stderr: int | None = None
) -> subprocess.CompletedProcess[str]:
    """Have uv install exactly these lines of the lock file."""
    command = [uv, "pip", "install", "--quiet", "--project=/", f"--python={venv}/bin/python"]
    command += ["--no-deps", "--verify-hashes", "--requirement=-", *["--no-index"] * index.is_off]
    unfinished = venv / ".unfinished"  # a killed uv may leave a package's metadata without all its files
    command += ["--reinstall"] * unfinished.exists()
    unfinished.touch()
    result = subprocess.run(command, input="\n".join(pins), stderr=stderr, text=True, check=False)
    if result.returncode == 0 or (result.returncode > 0 and "--reinstall" not in command):
        unfinished.unlink()
    return result


def find_uv(root: Path, venv: Path, index: Index) -> str:
    """Return the path of a recent uv: the one on the PATH, or the environment's, which the first call downloads.

    Raises LookupError if that fails.
    """
    own = venv / "share/minik8s/uv"
    for path in filter(None, (shutil.which("uv"), str(own))):
        if _version(path) >= [0, 13]:
            return path
    wheel = zipfile.ZipFile(index.download(_pin(root, "uv", "uv")))
    own.parent.mkdir(parents=True, exist_ok=True)
    own.write_bytes(wheel.read(next(name for name in wheel.namelist() if name.endswith("/scripts/uv"))))
    own.chmod(0o755)
    return str(own)


def _pin(root: Path, group: str, name: str) -> str:
    return next(pin for pin in lock.pins(root, [group]) if pin.startswith(f"{name}=="))


def _version(program: str | Path) -> list[int]:
    """Return the numbers of a program's version, or none if it does not run."""
    code, output = subprocess.getstatusoutput(f"{shlex.quote(str(program))} --version")
    return [] if code else [int(number) for number in re.findall(r"\d+", output)]


def own_folders(root: Path) -> list[Path]:
    """Return the folders of a checkout's source, if bytecode can be written there."""
    return [root / name for name in ("minik8s", *TOP_LEVEL)] if os.access(root, os.W_OK) else []


@contextlib.contextmanager
def compiling(venv: Path, parent: Path, folders: list[Path]) -> Iterator[subprocess.Popen[bytes]]:
    """Run :mod:`.bytecode` in the background, while the block installs the packages and, if it does, afterwards."""
    script = Path(__file__).with_name("bytecode.py")
    process = subprocess.Popen(
        [venv / "bin/python", "-I", script, parent, *folders],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    assert process.stdin
    with process.stdin:
        try:
            os.setpriority(os.PRIO_PROCESS, process.pid, min(os.getpriority(os.PRIO_PROCESS, 0) + 10, 19))
            yield process
        except BaseException:
            process.kill()
            raise
