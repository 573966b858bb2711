"""Limits ``mountPropagation`` to what the machine's mounts allow, for runtimes that would refuse the container.

systemd makes all mounts shared. Without it, as in many containers and small VMs, they are private, and nothing
propagates whatever a pod asks for.
"""

import os
import re
from dataclasses import replace
from pathlib import Path

from minik8s.componentbase.linux.privileges import has_root
from minik8s.kubelet._containerized import on_host
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes import mounting


def limit(layout: Layout, mount: Mount) -> Mount:
    """Return ``mount`` as the runtime will accept it.

    A driver's mounts in the kubelet's directory must reach other pods, or their data would go to the wrong place. So
    such a source is made shared where that is possible, and otherwise left to be refused.
    """
    if mount.propagation == "PRIVATE" or mount.image:
        return mount
    source = Path(mount.host_path)
    is_kubelets = source.is_relative_to(layout.root) and not source.is_relative_to(layout.host_paths)
    if mount.propagation == "BIDIRECTIONAL" and is_kubelets:
        if os.geteuid() == 0 and not has_root():  # in a rootless cluster's namespace; root's kubelet has done it
            mounting.share(source)
        return mount
    with on_host():
        return possible(mount, Path("/proc/self/mountinfo").read_text(errors="surrogateescape"))


def possible(mount: Mount, mountinfo: str) -> Mount:
    """Return ``mount`` with the most propagation that its source allows, given the text of ``/proc/self/mountinfo``."""
    source = Path(os.path.realpath(mount.host_path))
    tags = {}
    for line in mountinfo.splitlines():
        words = line.split(" ")
        target = Path(re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), words[4]))
        if source.is_relative_to(target):
            tags[target] = {word.partition(":")[0] for word in words[6 : words.index("-", 6)]}
    if not tags:  # in a chroot
        return mount
    mount = replace(mount, host_path=str(source))  # containerd looks the mount up without following links
    source_tags = tags[max(tags, key=lambda target: len(target.parts))]
    if "shared" in source_tags:
        return mount
    return replace(mount, propagation="HOST_TO_CONTAINER" if "master" in source_tags else "PRIVATE")
