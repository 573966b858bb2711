"""Creates the standalone environment that :mod:`.program` describes, or adds an extra to it.

    python -m minik8s.installer.standalone ENVIRONMENT EXTRA

Progress goes to standard error. A failure is one line on standard output, for the caller to raise. The environments
share a lock, uv and a downloaded Python, which lie beside them.
"""

import configparser
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
from pathlib import Path

from minik8s.installer import environment, lock, program
from minik8s.installer.index import Index
from minik8s.util.optional import installable

VERSION = "3.14"
_SCRIPT = "import sys\nfrom minik8s.cli.__main__ import main\nsys.exit(main())\n"
_AHEAD_OF_TIME = "run `MK8S_EXTRA=base mk8s --help` once where your package index can be reached"
_GET_PYTHON = f"install Python {VERSION}, or set UV_PYTHON_INSTALL_MIRROR to a mirror of uv's downloads"


def main(venv: Path, extra: str) -> int:
    """Bring the environment up to date, and return the exit code. With an ``extra``, wait for the bytecode too."""
    os.umask(0o022)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with contextlib.redirect_stdout(sys.stderr), environment.exclusive(venv.parent):
            compiler = _update(venv, extra or "base")
        if compiler and extra:
            print("mk8s: compiling", file=sys.stderr)
            compiler.wait()
    except KeyboardInterrupt:
        print("interrupted; the next call finishes the installation")
        return 130
    except PermissionError as error:
        print(f"cannot write {error.filename}: set XDG_DATA_HOME to a directory of yours")
        return 1
    except (LookupError, OSError, ValueError, configparser.Error) as error:
        print(error)
        return 1
    return 0


def _update(venv: Path, extra: str) -> subprocess.Popen[bytes] | None:
    """Install what is missing. Return the process that compiles it, if there was any."""
    root = Path(program.PROJECT)
    if extra not in lock.ranges(root):
        raise LookupError(f"minik8s has no extra {extra!r}: see optional-dependencies in pyproject.toml")
    is_complete = (venv / program.STAMP).exists() and (venv / "bin/python").exists()
    if is_complete and (venv / f".mk8s-{extra}").exists():  # another call has done it meanwhile
        return None
    print(f"mk8s: installing minik8s ({extra}) with Python {VERSION} into {venv}: this happens once")
    pins = installable(lock.pins(root, ["pip", "base", extra]))
    index = Index(Path(sys.prefix))
    try:
        uv = environment.find_uv(root, venv.parent, index)
    except LookupError as error:
        raise LookupError(f"mk8s needs Python {VERSION} and its packages, but {error}; {_AHEAD_OF_TIME}") from None
    folder = {"base": str(venv), "py_version_short": VERSION, "abi_thread": ""}
    packages = Path(sysconfig.get_path("purelib", "venv", folder))
    if not is_complete:
        _create(venv, packages, _python(uv, venv.parent / "python"))
    print(f"mk8s: installing {len(pins)} packages")
    own = environment.own_folders(root) if program.IS_CHECKOUT else []
    with environment.compiling(venv, root if program.IS_CHECKOUT else packages, [*own, packages]) as compiler:
        result = environment.install_packages(uv, venv, index, pins, stderr=subprocess.PIPE)
        if result.returncode:
            raise OSError(f"uv could not install the packages of mk8s ({_cause(result)}); {_AHEAD_OF_TIME}")
    for stamp in (".mk8s-base", f".mk8s-{extra}", program.STAMP):
        (venv / stamp).touch()
    return compiler


def _python(uv: str, downloads: Path) -> str:
    """Return the path of the machine's Python, or else of one that uv downloads into ``downloads``."""

    def run(*arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
        command = [uv, "python", *arguments, "--project=/", VERSION]
        return subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=False)

    ours = {"UV_PYTHON_INSTALL_DIR": str(downloads)}
    for variables in ({}, ours):
        if (found := run("find", "--system", **variables)).returncode == 0:
            return found.stdout.rstrip("\n")
    print(f"mk8s: there is no Python {VERSION}; downloading it into {downloads}")
    result = run("install", "--quiet", "--no-bin", **ours)
    if result.returncode or (result := run("find", "--system", "--managed-python", **ours)).returncode:
        raise LookupError(f"mk8s needs Python {VERSION}, which uv could not download ({_cause(result)}): {_GET_PYTHON}")
    return result.stdout.rstrip("\n")


def _create(venv: Path, packages: Path, python: str) -> None:
    """Create the environment with our own code, over whatever an interrupted call has left."""
    for path in [*venv.glob(".mk8s-*"), *venv.glob("bin/python*")]:
        path.unlink()
    command = [python, "-I", "-m", "venv", "--without-pip", str(venv)]
    if (result := subprocess.run(command, capture_output=True, text=True, check=False)).returncode:
        raise OSError(f"{python} cannot create {venv} ({_cause(result)})")
    if program.IS_CHECKOUT:
        (packages / "minik8s.pth").write_bytes(os.fsencode(f"{program.PROJECT}\n"))
    else:
        # The copies are new files, by whose time `mk8s status` sees that a running cluster has older code.
        ignore = shutil.ignore_patterns("__pycache__")
        shutil.copytree(
            program.PACKAGE, packages / "minik8s", ignore=ignore, copy_function=shutil.copy, dirs_exist_ok=True
        )
    for name in ("mk8s", "kubectl"):
        (venv / "bin" / name).write_text(_SCRIPT)


def _cause(result: subprocess.CompletedProcess[str]) -> str:
    """Return the first and the last line of a program's error."""
    lines = [line.strip().removeprefix("error: ") for line in result.stderr.splitlines() if line.strip()]
    return "; ".join(dict.fromkeys(lines[:1] + lines[-1:])) or f"exit code {result.returncode}"


if __name__ == "__main__":
    code = main(Path(sys.argv[1]), sys.argv[2])
    sys.stdout.flush()
    os._exit(code)  # the compiler goes on by itself
