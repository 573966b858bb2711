"""Tells where minik8s is installed, and when its source last changed, as with ``git pull`` or ``pip install``."""

import contextlib
import os
import site
import sys
import time

import minik8s

#: No component imports from these.
_SKIPPED = ("__pycache__", "exercises")


def last_change() -> float:
    """Return the newest modification time of a module. Times in the future come from a wrong clock, and are ignored."""
    package, *checkout = minik8s.__path__
    now = time.time()
    times = [0.0]
    for top in (package, *(f"{root}/{name}" for root in checkout for name in minik8s.TOP_LEVEL)):
        for directory, subdirectories, names in os.walk(top):
            subdirectories[:] = [name for name in subdirectories if name not in _SKIPPED]
            with contextlib.suppress(OSError):  # it is being replaced right now
                times += [os.stat(f"{directory}/{name}").st_mtime for name in names if name.endswith(".py")]
    return max(modified for modified in times if modified <= now)


def prefix() -> str:
    """Return the directory of the interpreter and its standard library."""
    return os.path.realpath(sys.base_prefix)


def packages() -> list[str]:
    """Return the directories of our code and its dependencies, in the order in which they are searched."""
    user_packages = [site.getusersitepackages()] if site.ENABLE_USER_SITE else []
    candidates = [os.path.dirname(os.path.dirname(minik8s.__file__)), *user_packages, *site.getsitepackages()]
    return list(dict.fromkeys(os.path.realpath(path) for path in candidates if os.path.isdir(path)))


def interpreter() -> str:
    """Return the path of the interpreter, outside any virtual environment."""
    return os.path.realpath(getattr(sys, "_base_executable", sys.executable))


def needed_in(directory: str) -> list[str]:
    """Return the parts of :func:`prefix`, or of one of :func:`packages`, that run our programs.

    A checkout also has the user's kubeconfig, ``.env`` and ``.git``, and a prefix such as ``~/.local`` has anything.
    """
    if directory == prefix():
        parts = [
            os.path.dirname(interpreter()),
            *(f"{directory}/{name}" for name in dict.fromkeys(("lib", sys.platlibdir))),
        ]
    elif directory in map(os.path.realpath, minik8s.__path__[1:]):
        parts = [f"{directory}/{name}" for name in ("minik8s", *minik8s.TOP_LEVEL)]
    else:
        parts = [directory]
    return [part for part in parts if os.path.exists(part)]


def descriptions() -> str | None:
    """Return the directory of the field descriptions that ``explain`` shows, if they are installed."""
    path = os.path.realpath(f"{sys.prefix}/share/minik8s")
    return path if os.path.isdir(path) else None


def needed() -> list[str]:
    """Return all that a node or a pod needs in order to run our programs. No path has a symlink."""
    parts = (part for directory in (prefix(), *packages()) for part in needed_in(directory))
    return [os.path.realpath(path) for path in (*parts, descriptions()) if path]
