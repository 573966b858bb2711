"""Match registry credentials to image names (upstream's ``pkg/credentialprovider/keyring.go``).

A key is ``[scheme://]host[:port][/path]``. Each label of the host may be a glob, so ``*.example.com`` matches exactly
one more label. The port must be equal, and the path a prefix of the repository.
"""

import base64
from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from typing import Any

from minik8s.images.references import Reference

#: ``username`` and ``password``, as ``ImageService.pull_image`` takes them.
type Credential = dict[str, str]

_DOCKER_HUB = ("index.docker.io", "registry-1.docker.io")


def lookup(configs: Iterable[Mapping[str, Any]], image: Reference) -> list[Credential]:
    """Return the distinct credentials for ``image`` in the order to try them: longer paths first, wildcards last.

    Each of ``configs`` is the ``auths`` map of a Docker configuration. Malformed entries are skipped.
    """
    matching = []
    for config in configs:
        for key, entry in config.items():
            host, path = _split_key(key)
            if _matches(host, path, image) and (credential := _credential(entry)) is not None:
                matching.append((host + path, credential))
    matching.sort(key=lambda pair: pair[0], reverse=True)  # stable: equal keys keep the order of their secrets
    credentials: list[Credential] = []
    for _, credential in matching:
        if credential not in credentials:
            credentials.append(credential)
    return credentials


def _split_key(key: str) -> tuple[str, str]:
    host, slash, rest = key.removeprefix("https://").removeprefix("http://").partition("/")
    path = slash + rest
    if f"{path}/".startswith(("/v1/", "/v2/")):  # the API's root stands for the registry itself
        path = path[3:]
    return "docker.io" if host in _DOCKER_HUB else host, "" if path == "/" else path


def _split_host(host: str) -> tuple[list[str], str]:
    name, colon, port = host.rpartition(":")
    return (name.split("."), port) if colon and port.isdecimal() else (host.split("."), "")


def _matches(host: str, path: str, image: Reference) -> bool:
    if not f"/{image.repository}".startswith(path):
        return False
    if host.startswith("[") and "::" in host:  # an IPv6 address, not a character class
        return host == image.registry
    globs, wanted_port = _split_host(host)
    labels, port = _split_host(image.registry)
    return wanted_port == port and len(globs) == len(labels) and all(map(_label_matches, labels, globs, strict=False))


def _label_matches(label: str, glob: str) -> bool:
    return label == glob or fnmatchcase(label, glob.replace("[^", "[!"))


def _credential(entry: Any) -> Credential | None:
    """Decode one entry; ``auth`` overrides ``username`` and ``password``, as upstream."""
    if not isinstance(entry, dict):
        return None
    entry = {name.lower(): value for name, value in entry.items()}  # Go matches JSON keys in any case
    user = entry.get("username")
    password = entry.get("password") or ""
    if auth := entry.get("auth"):
        try:
            user, colon, password = base64.b64decode(auth.strip() + "==").decode().partition(":")  # padding is optional
        except ValueError, AttributeError, TypeError:
            return None
        if not colon:
            return None
    if not (user and isinstance(user, str) and isinstance(password, str)):
        return None
    return {"username": user, "password": password}
