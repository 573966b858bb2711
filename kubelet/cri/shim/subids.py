"""Detects container failures caused by a rootless user's lack of subordinate ids, and gives advice.

Such containers have only root. An entrypoint that changes owners or drops privileges fails with a bare EINVAL or
EPERM, which only its output explains.
"""

ADVICE = (
    "this rootless cluster has no subordinate ids, so containers have only user 0. Install newuidmap "
    "(sudo apt-get install uidmap), make sure that /etc/subuid and /etc/subgid list you "
    "(sudo usermod --add-subuids 100000-165535 --add-subgids 100000-165535 $USER), then create the cluster again"
)
_ERRORS = (b"invalid argument", b"operation not permitted", b"einval")
# As coreutils, busybox, tar, nginx, gosu, su-exec, setpriv, su and apt name the call.
_ACTIONS = (b"chown", b"chgrp", b"owner", b"uid", b"gid", b"group", b"switching to", b"set user")


def explains(output: bytes) -> bool:
    """Whether a line of a container's output reports a failed change of owner, user or group."""
    text = output.lower()
    if not any(error in text for error in _ERRORS):
        return False
    return any(
        any(error in line for error in _ERRORS) and any(action in line for action in _ACTIONS)
        for line in text.splitlines()
    )
