"""Handles dependencies that may be absent.

An extra is installed when a command needs it. A compiled package that has no wheel on this platform is left out, and a
feature that needs it tells the user how to add it.

Environment markers cannot express "not on musl", so ``setup.py`` and ``./mk8s`` filter the requirements with
:func:`installable`. They load this file before anything is installed: it may import the standard library only.
"""

import importlib
import importlib.util
import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
from typing import NamedTuple


class Package(NamedTuple):
    """A compiled dependency that some platforms lack."""

    distribution: str
    needed_for: str
    remedy: str
    #: The oldest glibc that it has wheels for. None of these packages has any for musl.
    glibc: tuple[int, int]
    #: Whether pip can build it with only a C compiler and Python's headers.
    builds: bool = False


#: By the name that is imported.
PACKAGES = {
    "cel_expr_python": Package(
        "cel-expr-python",
        "CEL (validation rules, admission policies, match conditions, device selectors)",
        "it has wheels only for glibc 2.27 or newer, on x86_64 and aarch64",
        glibc=(2, 27),
    ),
    "re2": Package(
        "google-re2",
        "matching regular expressions (schema patterns, CEL, HTTPRoutes)",
        "without a wheel it needs a C++ compiler, RE2, Abseil and pybind11 "
        "(Alpine: apk add build-base python3-dev re2-dev)",
        glibc=(2, 27),
    ),
    "lmdb": Package(
        "lmdb",
        "the built-in store (--etcd URL uses another)",
        "without a wheel it needs a C compiler "
        "(Alpine: apk add build-base python3-dev; Debian: apt install gcc python3-dev)",
        glibc=(2, 17),
        builds=True,
    ),
}


def missing(module: str) -> str:
    """Return what to tell the user if ``module`` is not installed, else an empty string."""
    if sys.modules.get(module) or importlib.util.find_spec(module):
        return ""
    return _advice(PACKAGES[module])


def install_command(distribution: str) -> str:
    """Return the command that adds a package to this Python's environment. One that uv has made lacks pip."""
    python = shlex.quote(sys.executable)
    if importlib.util.find_spec("pip"):
        return f"{python} -m pip install {distribution}"
    if shutil.which("uv"):
        return f"uv pip install --python {python} {distribution}"
    return f"{python} -m ensurepip && {python} -m pip install {distribution}"


def _advice(package: Package) -> str:
    install = install_command(package.distribution)
    return (
        f"{package.needed_for} needs the package {package.distribution}, which is not installed: "
        f"run `{install}`; {package.remedy}"
    )


def install_extra(name: str) -> str:
    """Install an extra of minik8s, if ``mk8s`` made this environment. Return an error message, or an empty string.

    Other environments are left alone. Call this before the command has any effect: where the environment is read-only,
    the extra goes into one of the user's own, and the command starts again there.
    """
    stamp = os.path.join(sys.prefix, f".mk8s-{name}")
    if os.path.exists(os.path.join(sys.prefix, ".mk8s-standalone")):
        return "" if os.path.exists(stamp) else _add_to_standalone(name)
    try:
        with open(os.path.join(sys.prefix, ".mk8s-root"), "rb") as file:
            launcher = os.path.join(os.fsdecode(file.read().removesuffix(b"\n")), "mk8s")
    except FileNotFoundError:
        return ""
    if os.path.exists(stamp):
        return ""
    environment = {**os.environ, "MK8S_EXTRA": name}
    sys.stdout.flush()
    installer = subprocess.run([launcher, "--help"], env=environment, stdout=subprocess.DEVNULL, check=False)
    if installer.returncode:
        return f"this command needs the extra minik8s[{name}], which could not be installed (the message is above)"
    if os.path.exists(stamp):
        importlib.invalidate_caches()
        return ""
    # The extra went into another environment. Start again there, unless input may have been consumed already.
    arguments = sys.argv[1:]
    read_a_stream = any(word.endswith("-") or "/dev/" in word for word in arguments)
    if "minik8s.cli" in sys.orig_argv and not read_a_stream:
        os.execve(launcher, [launcher, *arguments], environment)
    return f"minik8s[{name}] is now installed in an environment of your own: run the command again with {launcher}"


def _add_to_standalone(name: str) -> str:
    from minik8s.installer import program  # noqa: PLC0415

    try:
        program.install(sys.prefix, name)
    except program.InstallationError as error:
        return f"this command needs the extra minik8s[{name}]: {error}"
    importlib.invalidate_caches()
    return ""


class Platform(NamedTuple):
    """The platform properties that decide which wheels can be installed. ``glibc`` is (0, 0) on another C library."""

    glibc: tuple[int, int]
    machine: str
    free_threaded: bool = False
    compiler: bool = False

    @classmethod
    def current(cls) -> "Platform":
        try:
            major, minor, *_ = (os.confstr("CS_GNU_LIBC_VERSION") or "").split()[1].split(".")
            glibc = (int(major), int(minor))
        except (ValueError, OSError, IndexError):
            glibc = (0, 0)
        machine = os.uname().machine if sys.maxsize > 2**32 else "32-bit"
        has_headers = os.path.exists(os.path.join(sysconfig.get_path("include"), "Python.h"))
        free_threaded = bool(sysconfig.get_config_var("Py_GIL_DISABLED"))
        return cls(glibc, machine, free_threaded, has_headers and bool(shutil.which("cc")))

    def can_install(self, package: Package) -> bool:
        is_common_platform = self.machine in ("x86_64", "aarch64") and not self.free_threaded
        has_wheel = is_common_platform and self.glibc >= package.glibc
        return has_wheel or (package.builds and self.compiler)


def installable(requirements: list[str], platform: Platform | None = None) -> list[str]:
    """Return the requirements without those that cannot be installed on this Linux, and say so on standard error."""
    if platform is None and sys.platform != "linux":
        return requirements
    platform = platform or Platform.current()
    left_out = [package for package in PACKAGES.values() if not platform.can_install(package)]
    for package in left_out:
        print(
            f"mk8s: leaving out {package.distribution}, needed for {package.needed_for}: {package.remedy}",
            file=sys.stderr,
        )
    names = tuple(package.distribution for package in left_out)
    return [requirement for requirement in requirements if not requirement.startswith(names)]
