"""How much of a container this process may make: all of it, what a user namespace allows, or a plain process.

``root``   namespaces, pod network, cgroups, overlay.
``user``   an unprivileged user: one user namespace a pod, with its own file system, processes, hostname and IPC; a pod network if
           the node's is ours, else the host's; no limits; the user itself is 0 in it, and others exist if he has ids for them.
``plain``  where even that is forbidden: processes with a directory of their own; no volumes, no image but the host.
"""

import asyncio

from minik8s.componentbase import netns
from minik8s.componentbase.privileges import has_root


async def detect() -> tuple[str, str]:
    """``(mode, one line that says what is missing)``; the line is empty for root."""
    if has_root():
        return "root", ""
    shared = "" if netns.can_configure() else "share the host's network and "
    why = f"not root: pods {shared}have no resource limits"
    arguments = ("--user", "--map-root-user", "--mount", "--ipc", "--uts", "--pid", "--fork", "--mount-proc", "true")
    try:
        attempt = await asyncio.create_subprocess_exec(
            "unshare", *arguments, stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.PIPE
        )
        _, errors = await attempt.communicate()
    except FileNotFoundError:
        return "plain", f"{why}; unshare (util-linux) is not installed: containers are plain processes without volumes"
    if attempt.returncode == 0:
        return "user", why
    said = errors.decode(errors="replace").strip().removeprefix("unshare: ")
    return "plain", f"{why}; user namespaces are not allowed ({said}): containers are plain processes without volumes"
