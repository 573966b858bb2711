"""Resolves Container Device Interface (CDI) names into container edits, for runtimes without CDI support.

Device nodes, mounts and environment variables are supported. Hooks need an OCI runtime and are rejected.
"""

import logging
import os
import stat
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import nodeview
from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.criapi import ContainerConfig, Device, Mount
from minik8s.util.formats import reader

log = logging.getLogger(__name__)

#: Later directories take precedence.
FOLDERS = (Path("/etc/cdi"), Path("/var/run/cdi"))
_MAX_SPEC_BYTES = 16 << 20  # maximum size of a spec file, in bytes
_EDITS = {"env", "deviceNodes", "mounts", "additionalGids", "additionalGIDs"}
_PROPAGATION = {"rslave": "HOST_TO_CONTAINER", "slave": "HOST_TO_CONTAINER", "rshared": "BIDIRECTIONAL"}
_PROPAGATION |= {"shared": "BIDIRECTIONAL", "rprivate": "PRIVATE", "private": "PRIVATE"}
#: ``nosuid`` and the like are accepted and ignored: the node's owner controls these paths.
_OPTIONS = {"ro", "rw", "bind", "rbind", "nosuid", "nodev", "relatime", *_PROPAGATION}


class _InvalidSpec(Exception):
    """A CDI spec file or one of its edits is invalid or unsupported."""


def inject(config: ContainerConfig) -> ContainerConfig:
    """Return the config with the edits of its ``cdi_devices`` applied. Raises RuntimeServiceError."""
    names = list(dict.fromkeys(config.cdi_devices))
    definitions = _find(names)
    if missing := [name for name in names if name not in definitions]:
        raise RuntimeServiceError(f"CDI device injection failed: unresolvable CDI devices {', '.join(missing)}")
    edits: list[Any] = []
    for name in names:
        spec, device = definitions[name]
        # A spec's common edits apply once, before its devices' edits.
        edits += [part for part in (spec.get("containerEdits"), device.get("containerEdits")) if part not in edits]
    try:
        for edit in filter(None, edits):
            config = _apply_edit(config, edit)
    except (_InvalidSpec, KeyError, TypeError, ValueError, AttributeError) as error:
        raise RuntimeServiceError(f"CDI device injection failed: {', '.join(names)}: {error}") from None
    return replace(config, cdi_devices=[])


# --- files ------------------------------------------------------------------------------------------------------------


def _find(names: list[str]) -> dict[str, tuple[Any, Any]]:
    """Map each resolvable device name to its spec and device entry.

    A name defined twice in one directory is unresolvable.
    """
    definitions: dict[str, tuple[Any, Any]] = {}
    for folder in FOLDERS:
        in_folder: dict[str, tuple[Any, Any]] = {}
        duplicates = set()
        for spec in _specs(folder):
            for device in spec["devices"]:
                name = f"{spec['kind']}={device['name']}"
                if name in names:
                    if name in in_folder:
                        duplicates.add(name)
                    in_folder[name] = spec, device
        for name in duplicates:
            log.warning("%s: more than one file has the CDI device %s", folder, name)
        definitions = {name: entry for name, entry in {**definitions, **in_folder}.items() if name not in duplicates}
    return definitions


def _specs(folder: Path) -> Iterator[Any]:
    """Yield the valid spec files of a directory, and log the others."""
    try:
        with on_host():
            if (source := nodeview.find(folder)).exists():
                _check_ownership(source.stat())
            paths = [path for name, path in nodeview.files(folder).items() if name.endswith((".json", ".yaml"))]
    except FileNotFoundError:
        return
    except (OSError, _InvalidSpec) as error:
        log.warning("%s: %s", folder, error)
        return
    for path in paths:
        try:
            spec = _read_spec(path)
            if not isinstance(spec["kind"], str) or any(not isinstance(d["name"], str) for d in spec["devices"]):
                raise _InvalidSpec("kind and device names must be strings")
            yield spec
        except (OSError, _InvalidSpec, ValueError, KeyError, TypeError) as error:
            log.warning("%s is not a valid CDI spec: %s", path, error)


def _read_spec(path: Path) -> Any:
    with on_host():
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    with open(descriptor, "rb") as file:
        file_stat = os.fstat(descriptor)
        if not stat.S_ISREG(file_stat.st_mode) or file_stat.st_size > _MAX_SPEC_BYTES:
            raise _InvalidSpec(f"not a regular file of at most {_MAX_SPEC_BYTES >> 20} MiB")
        _check_ownership(file_stat)
        content = file.read(_MAX_SPEC_BYTES)
    return reader.load(content, "")


def _check_ownership(file_stat: os.stat_result) -> None:
    """Reject a spec file or directory that other users own or can write.

    A CDI spec grants containers access to the host, so only root and our user may control it.
    """
    if file_stat.st_uid not in (0, os.geteuid()) or file_stat.st_mode & 0o022:
        raise _InvalidSpec("writable by users other than the node's owner")


# --- edits ------------------------------------------------------------------------------------------------------------


@on_host()
def _apply_edit(config: ContainerConfig, edit: Any) -> ContainerConfig:
    """Return the config with one ``containerEdits`` section applied. Its variables replace the container's."""
    if unsupported := sorted(name for name, value in edit.items() if value and name not in _EDITS):
        raise _InvalidSpec(f"{', '.join(unsupported)}: needs a runtime with native CDI support")
    variables = dict(entry.split("=", 1) for entry in edit.get("env") or ())
    groups = edit.get("additionalGids") or edit.get("additionalGIDs") or ()
    security = replace(
        config.security, supplemental_groups=[*config.security.supplemental_groups, *(int(g) for g in groups if g)]
    )
    # A device plugin may name a path both directly and through CDI.
    devices = {each.container_path: each for each in (*config.devices, *map(_device, edit.get("deviceNodes") or ()))}
    mounts = {each.container_path: each for each in (*config.mounts, *map(_mount, edit.get("mounts") or ()))}
    return replace(
        config,
        envs=[*(entry for entry in config.envs if entry[0] not in variables), *variables.items()],
        devices=list(devices.values()),
        mounts=list(mounts.values()),
        security=security,
    )


def _device(node: Any) -> Device:
    """Convert a CDI device node to a :class:`Device`, checking that the host's device matches the spec."""
    path = node.get("hostPath") or node["path"]
    try:
        file_stat = os.stat(path)
    except OSError as error:
        raise _InvalidSpec(f"device {path}: {error.strerror}") from None
    if not stat.S_ISBLK(file_stat.st_mode) and not stat.S_ISCHR(file_stat.st_mode):
        raise _InvalidSpec(f"{path} is not a device")
    kind = "b" if stat.S_ISBLK(file_stat.st_mode) else "c"
    actual = {
        "type": kind,
        "major": os.major(file_stat.st_rdev),
        "minor": os.minor(file_stat.st_rdev),
        "fileMode": stat.S_IMODE(file_stat.st_mode),
        "uid": file_stat.st_uid,
        "gid": file_stat.st_gid,
    }
    for name, value in actual.items():
        expected = node.get(name)
        if name == "fileMode" and expected:
            expected = stat.S_IMODE(expected)
        is_unbuffered_alias = name == "type" and expected == "u" and kind == "c"
        if expected and expected != value and not is_unbuffered_alias:
            raise _InvalidSpec(f"{path} has {name} {value}, not {expected}")
    return Device(node["path"], path, node.get("permissions") or "rwm")


def _mount(mount: Any) -> Mount:
    options = set(mount.get("options") or ())
    if (mount.get("type") or "bind") not in ("bind", "none") or not options <= _OPTIONS:
        raise _InvalidSpec(
            f"mount {mount['containerPath']}: only parts of the node can be mounted, with common options"
        )
    if not os.path.isabs(mount["hostPath"]) or not os.path.exists(mount["hostPath"]):
        raise _InvalidSpec(f"mount {mount['containerPath']}: there is no {mount['hostPath']} on the node")
    propagation = next((_PROPAGATION[option] for option in sorted(options) if option in _PROPAGATION), "PRIVATE")
    return Mount(mount["containerPath"], mount["hostPath"], "ro" in options, propagation)
