"""Keeps the host's AppArmor profiles off a container's programs.

When an unconfined process execs, the kernel attaches the profile for that path, even within a container. So the host's
profile for ``/usr/sbin/mysqld`` would confine an image's ``mysqld``. In an empty policy namespace, nothing attaches.
"""

import posix

NAMESPACE = "/sys/kernel/security/apparmor/policy/namespaces/minik8s"
_ATTRIBUTES = "/proc/self/attr/apparmor"


def leave_host_policy() -> None:
    """Make the next exec of this process, or of its clone, enter the policy namespace. Call while it sees the host.

    Nothing changes without AppArmor, for a process that a profile confines, or if the namespace is missing: only root
    can create it.
    """
    try:
        with open(f"{_ATTRIBUTES}/current", "rb", buffering=0) as file:
            label = file.read().strip()
    except OSError:
        return
    if label != b"unconfined" and not label.endswith(b" (unconfined)"):
        return
    try:
        posix.mkdir(NAMESPACE)
    except OSError:
        pass
    try:
        with open(f"{_ATTRIBUTES}/exec", "wb", buffering=0) as file:
            file.write(b"exec :minik8s:unconfined")
    except OSError:
        pass
