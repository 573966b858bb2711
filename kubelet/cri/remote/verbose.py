"""Reads the ``info`` of verbose status responses. The CRI promises nothing about its content.

This module alone knows what containerd and CRI-O put there. Where an answer is needed and missing, it says so.
"""

from collections.abc import Mapping
from typing import Any

import orjson

from minik8s.images.errors import RuntimeServiceError

type Info = Mapping[str, str]


def _object(info: Info, key: str) -> dict[str, Any]:
    try:
        parsed = orjson.loads(info.get(key, ""))
    except orjson.JSONDecodeError:
        return {}
    return parsed if isinstance(parsed, dict) else {}


def config(info: Info) -> dict[str, Any]:
    """Return the runtime's configuration, in its own format; empty if it shows none."""
    return _object(info, "config")


def uses_our_cni_plugin(info: Info) -> bool:
    """Return whether the runtime is a containerd that :mod:`kubelet.cri.containerd` has configured."""
    return '"minik8s"' in info.get("cniconfig", "")


def names_image(info: Info, image: str) -> bool:
    """Return whether the runtime's configuration names an image. containerd 2 does not name its sandbox image."""
    return image in info.get("config", "")


def sandbox_image(info: Info) -> str:
    """Return the image that the runtime needs for each sandbox; empty if it does not show it."""
    return str(config(info).get("sandboxImage") or "")


def pid(info: Info) -> int:
    """Return the process of a container or sandbox, or 0. By default, a sandbox of CRI-O has none."""
    return int(_object(info, "info").get("pid") or 0)


def pinned_network_namespace(info: Info) -> str:
    """Return the file, among the runtime's own mounts, that holds a sandbox's network namespace.

    Raises RuntimeServiceError if the runtime names none.
    """
    runtime_spec = _object(info, "info").get("runtimeSpec") or {}
    for namespace in (runtime_spec.get("linux") or {}).get("namespaces") or ():
        if namespace.get("type") == "network" and namespace.get("path"):
            return str(namespace["path"])
    raise RuntimeServiceError("the container runtime shows neither a process nor a network namespace of the sandbox")


def image_labels(info: Info) -> dict[str, str] | None:
    """Return the labels of an image, if it has any. Raises RuntimeServiceError if the runtime does not show them."""
    return (image_configuration(info).get("config") or {}).get("Labels")


def image_configuration(info: Info) -> dict[str, Any]:
    """Return an image's OCI configuration. Raises RuntimeServiceError if the runtime does not show it."""
    image_spec = _object(info, "info").get("imageSpec")
    if not image_spec:
        raise RuntimeServiceError("the container runtime does not show an image's configuration")
    return image_spec
