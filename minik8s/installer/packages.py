"""Installs requirements into an environment: with uv, which is fetched if the machine has none, or else with pip."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from minik8s.installer import InstallError, index, lock, say
from minik8s.installer.pipconfig import PipConfig

_UV_VERSIONS = ("0.5", "1")
#: Older ones do not compare a wheel with the hash that the index gives.
_OLDEST_UV = (0, 13)
#: How uv and pip report that a version is not to be had. No exit code tells that from a wrong hash.
_UNRESOLVABLE = re.compile("No solution found|No matching distribution found|ResolutionImpossible")
#: The lines of uv's and pip's output that tell a waiting user nothing.
_UV_NOISE = (" + ", " - ", " ~ ", " Downloaded ", " Downloading ", "Using Python ")
_PIP_NOISE = (
    "  ", "Downloading ", "Using cached ", "Processing ", "Requirement already", "Successfully installed", "Ignoring ",
)  # fmt: skip
#: Their newest releases have no wheels for older Macs, and a build needs Rust or Abseil: take an older wheel instead.
_WHEELS_ONLY = ["--only-binary=cryptography", "--only-binary=google-re2"] if sys.platform == "darwin" else []


@dataclass(frozen=True)
class Requirements:
    ranges: list[str]
    #: The same from the lock file, with hashes and all that they depend on. Empty if it does not fit.
    pins: list[str]


class _Killed(InstallError):
    """An installer died of a signal, and may have left a package's metadata without all its files."""


@dataclass(frozen=True)
class _Installer:
    """The ``install`` command of uv or pip."""

    name: str
    command: list[str]
    variables: dict[str, str]
    noise: tuple[str, ...]

    def install(self, requirements: Requirements) -> None:
        """Install the pins, or the ranges if the pinned versions are not to be had. A wrong hash is an error."""
        if requirements.pins:
            code, output = self._run_pinned(requirements.pins)
            if code == 0:
                return
            if not _UNRESOLVABLE.search(output):
                raise InstallError(f"{self.name} could not install the files of {lock.FILE} (its message is above)")
            say(lock.fallback_notice(f"{self.name} cannot get the versions of {lock.FILE} here"))
        code, _ = self.run(requirements.ranges)
        if code:
            raise InstallError(f"{self.name} failed (its message is above)")

    def _run_pinned(self, pins: list[str]) -> tuple[int, str]:
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, "requirements.txt")
            file.write_text("\n".join(pins))
            # Both check the hashes that a line has. With --require-hashes, uv would refuse the user's constraints.
            return self.run(["--no-deps", "--only-binary=:all:", f"--requirement={file}"])

    def run(self, arguments: list[str]) -> tuple[int, str]:
        """Run the command, show its progress on standard error, and return its exit code and what was shown.

        Raises KeyboardInterrupt if it was told to stop, and :class:`_Killed` if another signal ended it.
        """
        try:
            process = subprocess.Popen(
                [*self.command, *arguments],
                env={**os.environ, **self.variables},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
        except OSError as error:
            raise InstallError(f"cannot run {self.command[0]}: {error.strerror}") from None
        with process:
            try:
                output = self._show(process.stdout or ())
            except KeyboardInterrupt:
                process.kill()
                raise
        if -process.returncode in (signal.SIGINT, signal.SIGTERM):
            raise KeyboardInterrupt
        if process.returncode < 0:
            raise _Killed(f"{self.name} died of signal {-process.returncode}")
        return process.returncode, output

    def _show(self, lines: Iterable[str]) -> str:
        """Print an installer's output without its noise, and return what was printed."""
        printed = []
        noise = self.noise
        for line in lines:
            if line.lstrip().lower().startswith("error"):  # its details look like noise
                noise = ()
            if line.strip() and not line.startswith(noise):
                sys.stderr.write(f"      {line}")
                printed.append(line)
        return "".join(printed)


def install(venv: Path, site_packages: Path, config: PipConfig, requirements: Requirements) -> None:
    """Install the requirements. If an earlier installer was killed, reinstall even the packages that seem present."""
    unfinished = venv / ".unfinished"
    repair = unfinished.exists()
    unfinished.touch()
    try:
        try:
            _uv(venv, config, repair).install(requirements)
        except InstallError as error:
            repair = repair or isinstance(error, _Killed)
            say(f"{error}; installing with pip, which takes longer")
            _pip(venv, site_packages, config, repair).install(_without_pip(requirements))
    except InstallError as error:
        if not (repair or isinstance(error, _Killed)):
            unfinished.unlink()
        raise
    unfinished.unlink()


def _without_pip(requirements: Requirements) -> Requirements:
    """Leave out the pip that is only there for the user: it need not replace itself."""
    ranges = [line for line in requirements.ranges if line != "pip"]
    return Requirements(ranges, [line for line in requirements.pins if not line.startswith("pip==")])


def _uv(venv: Path, config: PipConfig, repair: bool) -> _Installer:
    if config.untranslated:
        raise InstallError(f"uv would not follow pip's setting {', '.join(config.untranslated)}")
    command = [find_uv(venv, config), "pip", "install", f"--python={venv}/bin/python", config.uv_settings_flag()]
    command += ["--verify-hashes", *config.uv_arguments(), *_WHEELS_ONLY]
    if repair:
        command.append("--reinstall")
    return _Installer("uv", command, config.uv_variables(), _UV_NOISE)


def find_uv(venv: Path, config: PipConfig) -> str:
    """Return the path of a recent uv that runs: the one on the PATH, or the environment's, which may be downloaded."""
    downloaded = venv / "share/minik8s/uv"
    for path in (shutil.which("uv"), str(downloaded)):
        if path and _uv_version(path) >= _OLDEST_UV:
            return path
    _fetch_uv(downloaded, config)
    if _uv_version(str(downloaded)) < _OLDEST_UV:
        raise InstallError(f"the index has no uv that runs here and is {'.'.join(map(str, _OLDEST_UV))} or newer")
    return str(downloaded)


def _uv_version(path: str) -> tuple[int, ...]:
    """Return uv's major and minor version; nothing if it does not run."""
    try:
        result = subprocess.run([path, "--version"], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    except OSError:
        return ()
    version = re.match(rb"uv (\d+)\.(\d+)", result.stdout)
    return tuple(map(int, version.groups())) if version else ()


def _fetch_uv(path: Path, config: PipConfig) -> None:
    """Download uv's wheel from pip's index, and extract the program to ``path``."""
    if config.no_index:
        raise InstallError("pip is set to use no index, so uv cannot be fetched")
    say("fetching the installer uv")
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=path.parent) as directory:
        wheel = Path(directory, "uv.whl")
        index.download(config, "uv", _UV_VERSIONS, wheel)
        try:
            with zipfile.ZipFile(wheel) as archive:
                [member] = [name for name in archive.namelist() if name.endswith(".data/scripts/uv")]
                program = Path(archive.extract(member, directory))
        except (zipfile.BadZipFile, ValueError) as error:
            raise InstallError(f"cannot unpack uv's wheel: {error}") from None
        program.chmod(0o755)
        program.replace(path)


def _pip(venv: Path, site_packages: Path, config: PipConfig, repair: bool) -> _Installer:
    """Return the environment's pip, after installing it there if it is missing."""
    python = [str(venv / "bin/python"), "-I", "-u", "-m"]
    if repair:  # pip itself may be half there
        for path in [*site_packages.glob("pip"), *site_packages.glob("pip-*.dist-info")]:
            shutil.rmtree(path)
    ensurepip = _Installer("ensurepip", [*python, "ensurepip"], {}, _PIP_NOISE)
    if not any(site_packages.glob("pip-*.dist-info")):
        code, _ = ensurepip.run(["--default-pip"])
        if code:
            raise InstallError("cannot put pip into the environment; on Debian or Ubuntu: apt install python3-venv")
    command = [*python, "pip", "--disable-pip-version-check", "install", "--no-compile", "--progress-bar=off"]
    command += [*config.pip_arguments(venv), *_WHEELS_ONLY]
    if repair:
        command.append("--ignore-installed")
    return _Installer("pip", command, {}, _PIP_NOISE)
