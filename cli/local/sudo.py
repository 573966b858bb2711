"""Adapts the CLI's hints to ``sudo``, under which root and the invoking user each have their own clusters.

It builds suggested commands that work in the user's shell, and detects a cluster that runs as root when mk8s runs as
the user, or the reverse.
"""

import os
import pwd
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.processes import control
from minik8s.cluster.state import home as homes
from minik8s.cluster.state.clone import CLONE_VARIABLE
from minik8s.cluster.state.home import Home

_SHELLS = {"sh", "bash", "dash", "zsh", "fish", "su"}
_SUPERVISORS = (b"minik8s.cluster.supervisor", b"minik8s.cluster.machines.supervisor")


def invoking_user() -> int | None:
    """Return the uid of the user who ran this command through sudo. None without sudo, and in sudo's root shell."""
    uid = os.environ.get("SUDO_UID", "")
    command = os.environ.get("SUDO_COMMAND", "").split()
    in_shell = bool(command) and os.path.basename(command[0]) in _SHELLS and set(command[1:]) <= {"-", "-l", "root"}
    if os.geteuid() != 0 or in_shell or not uid.isdecimal():
        return None
    return int(uid) or None


def command() -> str:
    """Return the command line that runs mk8s again as the same user and with the same home directory."""
    if invoking_user() is not None:
        return _command_for(0, homes.root())
    return shlex.quote(os.environ.get("MK8S_COMMAND") or "mk8s")


def _command_for(uid: int, parent: Path) -> str:
    """Return the shell command that runs mk8s as ``uid``, with ``parent`` as its MK8S_HOME.

    The command spells out the program and the home directory, because sudo resets both PATH and MK8S_HOME.
    """
    program = [launcher] if (launcher := os.environ.get("MK8S_COMMAND")) else [sys.executable, "-m", "minik8s"]
    variables = [] if parent == _default_home(uid) else ["env", f"MK8S_HOME={parent}"]
    return shlex.join([*(["sudo"] if uid == 0 else []), *variables, *program])


def _default_home(uid: int) -> Path | None:
    try:
        return Path(pwd.getpwuid(uid).pw_dir, ".mk8s")
    except KeyError:
        return None


def kubeconfig_steps(name: str, kubeconfig: Path | str) -> list[str]:
    """Return the shell commands after which the user's kubectl reaches the cluster."""
    if CLONE_VARIABLE in os.environ:  # a path in Compose's admin container is of no use outside
        return ["export KUBECONFIG=$PWD/kubeconfig  # outside this container, in the clone"]
    source = shlex.quote(str(kubeconfig))
    uid = invoking_user()
    if uid is None:
        return [f"export KUBECONFIG={source}"]
    copy = f"~/.kube/mk8s-{name}"
    return [f"mkdir -p ~/.kube && sudo install -m 600 -o {uid} {source} {copy}", f"export KUBECONFIG={copy}"]


def running_elsewhere(name: str | None, verb: str) -> str:
    """Return an error message if the named cluster (None: any) runs under the other account, else an empty string.

    The other account is root for a normal user, and the invoking user under sudo. Its directory may be unreadable,
    so the cluster is found by its processes. The message shows how to run the mk8s subcommand ``verb`` on it.
    """
    other = 0 if os.geteuid() else invoking_user()
    if other is None:
        return ""
    for home in _running_as(other):
        is_in_expected_home = not os.environ.get("MK8S_HOME") or home.path.parent in (
            homes.root(),
            _default_home(other),
        )
        if is_in_expected_home and name in (None, home.name) and not home.temporary:
            flag = "" if home.name == "default" else f" --name {home.name}"
            owner = "root" if other == 0 else f"{os.environ.get('SUDO_USER', other)}, without sudo,"
            program = _command_for(other, home.path.parent)
            return (
                f"cluster {home.name} runs as {owner} in {home.path}; if you mean that one, use: {program} {verb}{flag}"
            )
    return ""


def refuse_if_elsewhere(home: Home, named: str | None, verb: str) -> None:
    """Raise ClusterError if the cluster runs under another account (root or the sudo user), instead of reporting it
    absent.
    """
    is_own = os.access(home.run, os.W_OK)
    if is_own and control.supervisor_alive(home):
        return
    if advice := running_elsewhere(named, verb):
        raise ClusterError(advice)
    for folder in (home.path.parent, home.path):
        if os.path.isdir(folder) and not os.access(folder, os.X_OK):
            raise ClusterError(
                f"{folder} belongs to another user; if the cluster was started with sudo, use sudo here too"
            )


def _running_as(uid: int) -> Iterator[Home]:
    """Yield the clusters whose supervisor runs as this user: ``python -P -m MODULE ... HOME``."""
    for process in Path("/proc").glob("[0-9]*"):
        try:
            words = (process / "cmdline").read_bytes().split(b"\0")[:-1] if process.stat().st_uid == uid else []
        except OSError:  # it has exited
            continue
        if len(words) > 4 and words[3] in _SUPERVISORS:
            yield Home.at(os.fsdecode(words[-1]))
