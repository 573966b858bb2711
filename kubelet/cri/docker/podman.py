"""Creates and updates containers through Podman's own API (libpod), which it serves on the same socket as Docker's.

Podman's emulation of ``POST /containers/create`` changes what was asked for: bind mounts lose their submounts, a
read-only root gets writable ``/tmp`` and ``/run``, masked paths are ignored, and the service's proxy variables leak
into the container. So the Docker configuration is translated to a libpod ``SpecGenerator`` here.
"""

import resource
from pathlib import Path
from typing import Any

import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker import objects
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.streams import request
from minik8s.kubelet.cri.native.containers import signal_number

_API = "/v4.0.0/libpod"
_LOG_BYTES = 100 << 20


async def create(engine: Engine, name: str, config: dict[str, Any], seccomp_path: str) -> str:
    """Create a container from a Docker configuration and return its id.

    ``seccomp_path`` is the file of its ``Localhost`` profile, if it has one.
    """
    image = await engine.call("inspect_image", config["Image"])  # resolves a short name as Docker does
    body = spec(config, seccomp_path) | {"name": name, "image": image["Id"], "raw_image_name": config["Image"]}
    body["r_limits"] = [
        _rlimit("nofile", resource.RLIMIT_NOFILE, objects.OPEN_FILES),
        _rlimit("nproc", resource.RLIMIT_NPROC, int(Path("/proc/sys/kernel/pid_max").read_text())),
    ]
    return str(orjson.loads(await _post(engine, "/containers/create", body))["Id"])


def _rlimit(name: str, number: int, default: int) -> dict[str, Any]:
    limit = objects.rlimit(number, default)
    return {"type": name, "soft": limit, "hard": limit}


async def update(engine: Engine, container: str, limits: dict[str, Any]) -> None:
    """Apply the resource fields of a Docker ``HostConfig`` to a running container."""
    await _post(engine, f"/containers/{container}/update", _resources(limits))


async def _post(engine: Engine, path: str, body: dict[str, Any]) -> bytes:
    stream = await request(engine.endpoint, "POST", _API + path, body=body)
    try:
        return b"".join([data async for data in stream.body()])
    except (OSError, EOFError) as error:
        raise RuntimeServiceError(f"the connection to Podman at {engine.endpoint} broke: {error}") from error
    finally:
        stream.close()


def spec(config: dict[str, Any], seccomp_path: str) -> dict[str, Any]:
    """Translate the body of Docker's ``POST /containers/create``, as far as the adapter uses it."""
    host = config["HostConfig"]
    mounts = host.get("Mounts", [])
    logged = host.get("LogConfig", {}).get("Type") == "json-file"
    return {
        "labels": config["Labels"],
        "entrypoint": config.get("Entrypoint"),
        "command": config.get("Cmd"),
        "env": dict(entry.split("=", 1) for entry in config.get("Env", ())),
        "httpproxy": False,
        "work_dir": config.get("WorkingDir", ""),
        "create_working_dir": True,
        "terminal": config.get("Tty", False),
        "stdin": config.get("OpenStdin", False),
        "stop_signal": signal_number(config["StopSignal"]) if "StopSignal" in config else None,
        "stop_timeout": 0,  # as in Docker, a forced removal does not wait
        "systemd": "false",
        "sdnotifyMode": "ignore",
        "log_configuration": {"driver": "k8s-file", "size": _LOG_BYTES} if logged else {"driver": "none"},
        "mounts": [_bind_mount(mount) for mount in mounts if mount["Type"] == "bind"],
        "image_volumes": [_image_volume(mount) for mount in mounts if mount["Type"] == "image"],
        "devices": [
            {"path": f"{d['PathOnHost']}:{d['PathInContainer']}:{d['CgroupPermissions']}"}
            for d in host.get("Devices", ())
        ],
        # Podman would otherwise edit the pod's files, or the sandbox's.
        "use_image_resolve_conf": True,
        "use_image_hosts": True,
        "resource_limits": {"pids": {"limit": -1}} | _resources(host),  # Podman's default is 2048
        "oom_score_adj": host.get("OomScoreAdj", 0),
        "sysctl": host.get("Sysctls"),
        **_namespaces(config),
        **_security(config, seccomp_path),
    }


def _bind_mount(mount: dict[str, Any]) -> dict[str, Any]:
    options = ["rbind", "ro" if mount["ReadOnly"] else "rw"]
    if propagation := mount.get("BindOptions", {}).get("Propagation"):
        options.append(propagation)
    return {"type": "bind", "source": mount["Source"], "destination": mount["Target"], "options": options}


def _image_volume(mount: dict[str, Any]) -> dict[str, Any]:
    if mount["ImageOptions"]["Subpath"]:  # Podman 4 would mount the whole image instead
        raise RuntimeServiceError("a subPath of an image volume is not supported on Podman: mount the whole image")
    return {"Source": mount["Source"], "Destination": mount["Target"]}


def _namespace(mode: str) -> dict[str, str]:
    """Translate a Docker namespace mode, such as ``host`` or ``container:ID``."""
    kind, _, value = mode.partition(":")
    return {"nsmode": kind, "value": value}


def _namespaces(config: dict[str, Any]) -> dict[str, Any]:
    """Translate the namespace modes, published ports and hostname."""
    host = config["HostConfig"]
    network = host["NetworkMode"]
    ports = []
    for port, bindings in host.get("PortBindings", {}).items():
        number, _, protocol = port.partition("/")
        ports += [
            {
                "container_port": int(number),
                "protocol": protocol,
                "host_ip": b["HostIp"],
                "host_port": int(b["HostPort"]),
            }
            for b in bindings
        ]
    return {
        "netns": _namespace(network),
        "portmappings": ports,
        "ipcns": _namespace(host.get("IpcMode", "private")),
        "pidns": _namespace(host.get("PidMode", "private")),
        # In Docker the host name comes with the network namespace.
        "utsns": _namespace(network if network.startswith("container:") else "private"),
        "hostname": config.get("Hostname", ""),
    }


def _security(config: dict[str, Any], seccomp_path: str) -> dict[str, Any]:
    """Translate the user, capabilities, security profiles and masked paths."""
    host = config["HostConfig"]
    options = {name: value for name, _, value in (option.partition("=") for option in host.get("SecurityOpt", ()))}
    fields = {
        "user": config.get("User", ""),
        "groups": host.get("GroupAdd"),
        "manage_password": False,
        "privileged": host.get("Privileged", False),
        "cap_add": host.get("CapAdd"),
        "cap_drop": host.get("CapDrop"),
        "no_new_privileges": "no-new-privileges" in options,
        "read_only_filesystem": host.get("ReadonlyRootfs", False),
        "seccomp_profile_path": "unconfined" if options.get("seccomp") == "unconfined" else seccomp_path,
        "apparmor_profile": options.get("apparmor", ""),
        # As in Docker by default. The kubelet does not label volumes, so a confined container could not read them.
        "selinux_opts": ["disable"],
        "mask": host.get("MaskedPaths"),
    }
    if host.get("MaskedPaths") == [] and host.get("ReadonlyPaths") == []:  # procMount: Unmasked
        fields["unmask"] = ["ALL"]
    return fields


def _resources(host: dict[str, Any]) -> dict[str, Any]:
    """Translate the resource fields of a ``HostConfig`` to OCI's ``LinuxResources``."""
    groups = {
        "memory": {"limit": "Memory", "swap": "MemorySwap"},
        "cpu": {"shares": "CpuShares", "period": "CpuPeriod", "quota": "CpuQuota", "cpus": "CpusetCpus"},
        "pids": {"limit": "PidsLimit"},
    }
    limits = {}
    for group, fields in groups.items():
        if values := {field: host[name] for field, name in fields.items() if name in host}:
            limits[group] = values
    return limits
