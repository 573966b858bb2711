"""A wrapper around ``runc create`` for a containerd without root: it drops the cgroup settings that the user cannot apply.

containerd 1.x has ``disable_cgroup`` for this, but 2.0 removed it, and neither copes with a partial delegation. This file runs as a
program before each container, so it uses only the standard library.
"""

import json
import os
import sys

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


def main(arguments: list[str]) -> None:
    path = os.path.join(arguments[arguments.index("--bundle") + 1], "config.json")
    with open(path, encoding="utf-8") as file:
        spec = json.load(file)
    restrict(spec["linux"])
    with open(path, "w", encoding="utf-8") as file:
        json.dump(spec, file)


if __name__ == "__main__":
    main(sys.argv[1:])
