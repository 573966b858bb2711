"""A wrapper around ``runc create`` for a containerd without root: it drops the settings that the user cannot apply.

containerd 1.x has ``disable_cgroup`` for cgroups, but 2.0 removed it, and neither copes with a partial delegation.
This file runs as a program before each container, so it uses only the standard library.
"""

import json
import os
import sys

TYPE_CHECKING = False  # without importing typing before each container
if TYPE_CHECKING:
    from typing import Any

_CGROUP2 = "/sys/fs/cgroup"
#: The keys of the OCI spec's ``linux.resources`` that each controller enforces.
_RESOURCES = {"cpu": ("cpu",), "memory": ("memory", "unified"), "pids": ("pids",)}


def restrict(linux: dict[str, object], root: str = _CGROUP2) -> None:
    """Remove from ``linux`` (that section of an OCI runtime spec) the resource limits whose cgroup controllers are not
    delegated to the pod's cgroup. If that cgroup is not writable, remove all limits and ``cgroupsPath``. ``root`` is
    the cgroup v2 mount point.
    """
    pod = root + os.path.dirname(str(linux.get("cgroupsPath", "")))
    resources = linux.pop("resources", None)
    if not os.access(f"{pod}/cgroup.subtree_control", os.W_OK):  # cgroup v1, or no delegation
        linux.pop("cgroupsPath", None)
        return
    with open(f"{pod}/cgroup.controllers", encoding="utf-8") as file:
        allowed = {key for controller in file.read().split() for key in _RESOURCES.get(controller, ())}
    if isinstance(resources, dict):
        linux["resources"] = {key: value for key, value in resources.items() if key in allowed}


def inherit_namespaces(spec: dict[str, Any]) -> None:
    """Let a container with ``hostNetwork``, ``hostPID`` or ``hostIPC`` keep the machine's namespaces.

    A user may neither join those, even from inside them, nor mount their file systems.
    """
    spec["linux"]["namespaces"] = [entry for entry in spec["linux"]["namespaces"] if not _is_current_namespace(entry)]
    private_kinds = {entry["type"] for entry in spec["linux"]["namespaces"]}
    if "ipc" not in private_kinds:
        spec["mounts"] = [mount for mount in spec["mounts"] if mount.get("type") != "mqueue"]
    if "pid" not in private_kinds:
        for mount in spec["mounts"]:
            if mount.get("type") == "proc":
                mount.update(type="bind", source="/proc", options=["rbind", "nosuid", "noexec", "nodev"])


def _is_current_namespace(namespace: dict[str, str]) -> bool:
    kind = namespace["type"]
    return (
        kind in ("uts", "ipc", "pid")
        and "path" in namespace
        and os.path.samefile(namespace["path"], f"/proc/self/ns/{kind}")
    )


def main(arguments: list[str]) -> None:
    path = os.path.join(arguments[arguments.index("--bundle") + 1], "config.json")
    with open(path, encoding="utf-8") as file:
        spec = json.load(file)
    restrict(spec["linux"])
    inherit_namespaces(spec)
    with open(path, "w", encoding="utf-8") as file:
        json.dump(spec, file)


if __name__ == "__main__":
    main(sys.argv[1:])
