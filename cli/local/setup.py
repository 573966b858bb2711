"""Shows commands that need root, asks once, and runs them through one ``sudo``."""

import contextlib
import os
import shutil
import sys
from collections.abc import Sequence
from typing import TextIO

from minik8s.cluster.host import remedies
from minik8s.cluster.host.remedies import APPARMOR_FILE, Command
from minik8s.util.host import programs

#: What a package manager needs behind a proxy. sudo drops them, and sudo-rs ignores ``-E``.
_PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")


def has_terminal() -> bool:
    """Return whether somebody can see a question and answer it, which excludes a background job."""
    with contextlib.suppress(OSError):
        return os.isatty(2) and os.tcgetpgrp(0) == os.getpgrp()
    return False


def say(text: str, end: str = "\n") -> None:
    print(text, end=end, file=sys.stderr, flush=True)


def offer(commands: Sequence[Command], stream: TextIO) -> bool:
    """Print the commands, and run them if the user agrees. Return whether all have run and succeeded."""
    is_root = os.geteuid() == 0
    listing = "".join(f"{command.block('' if is_root else 'sudo ')}\n" for command in commands)
    print(listing, file=stream, flush=True)
    if not stream.isatty() and has_terminal():  # nobody should agree to what went into a file
        say(listing)
    has_profile = set(remedies.apparmor_installation()) <= set(commands)
    if has_profile and os.path.lexists(APPARMOR_FILE):
        say(f"{APPARMOR_FILE} exists, perhaps for another Python, and would be replaced.")
    if not is_root and not shutil.which("sudo"):
        say("Nothing was run, because sudo is missing. Run the commands as root, without the word sudo.")
        return False
    if not has_terminal():
        say("Nothing was run, because there is no terminal on which to ask.")
        return False
    say("Run them? [y/N] ", end="")
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        return False
    script = "\n".join(command.block("") for command in commands)
    if code := programs.run_attached([*([] if is_root else _sudo()), "sh", "-exc", script]).code:
        say(f"That failed with exit code {code}. No command after the last one that is marked with + was run.")
        return False
    if has_profile:
        say(f"To remove the profile: sudo apparmor_parser --remove {APPARMOR_FILE} && sudo rm {APPARMOR_FILE}\n")
    return True


def _sudo() -> list[str]:
    names = [name for name in _PROXY_VARIABLES if name in os.environ]
    return ["sudo", f"--preserve-env={','.join(names)}"] if names else ["sudo"]
