"""Offers to lift AppArmor's restriction of user namespaces (Ubuntu since 24.04) for this Python, only by consent."""

import os
import shutil
import sys

from minik8s.cli.local import setup
from minik8s.cluster.host import hostchecks, remedies
from minik8s.cluster.host.networking import rootless

#: Set for the second run of a command, so that a profile which does not help is not offered again and again.
_INSTALLED = "MK8S_APPARMOR_PROFILE_INSTALLED"


def offer_profile(error: Exception) -> None:
    """If the restriction caused ``error`` and the user agrees, install a profile and run the command again.

    Otherwise return, with nothing changed. The command must have undone its work by now.
    """
    is_refused = isinstance(error, hostchecks.NoUserNamespaces | rootless.RootlessUnavailable)
    if not (is_refused and remedies.apparmor_restricts() and setup.has_terminal() and shutil.which("sudo")):
        return
    if _INSTALLED in os.environ:
        setup.say(f"The profile in {remedies.APPARMOR_FILE} is installed, but user namespaces are still refused.")
        return
    setup.say("Pods need user namespaces, which AppArmor forbids here. These commands allow them for this Python:\n")
    if not setup.offer(remedies.apparmor_installation(), sys.stderr):
        return
    sys.stdout.flush()
    # A profile attaches only when its program is executed.
    os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], {**os.environ, _INSTALLED: "1"})
