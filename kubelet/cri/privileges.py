"""Detects how much container isolation this process has the privileges for.

- ``root``: namespaces, pod network, cgroups and overlayfs.
- ``user``: one user namespace per pod, with its own filesystem, PIDs, hostname and IPC. There is a pod network only
  if we own the node's network namespace, and no cgroups. Without subordinate ids, a container has only one user.
- ``plain``: no user namespaces. Containers are plain processes of the host image, without volumes
  (:mod:`.native.plain`).
"""

from minik8s.util.host import programs
from minik8s.util.linux import netns
from minik8s.util.linux.privileges import has_root


async def detect() -> tuple[str, str]:
    """Return ``(mode, note)``: the privilege mode (``root``, ``user`` or ``plain``) and a one-line description of its
    limitations, which is empty for root.
    """
    if has_root():
        return "root", ""
    network_note = "" if netns.can_configure() else "share the host's network and "
    limits = f"not root: pods {network_note}have no CPU or process limits"
    arguments = ("--user", "--map-root-user", "--mount", "--ipc", "--uts", "--pid", "--fork", "--mount-proc", "true")
    try:
        attempt = await programs.run_async(["unshare", *arguments])
    except FileNotFoundError:
        return (
            "plain",
            f"{limits}; unshare (util-linux) is not installed: containers are plain processes without volumes",
        )
    if attempt.code == 0:
        return "user", limits
    reason = attempt.errors.removeprefix("unshare: ")
    return (
        "plain",
        f"{limits}; user namespaces are not allowed ({reason}): containers are plain processes without volumes",
    )
