"""Finds a local member whose API server came back on another port, as it does when its old one was taken."""

import base64
import contextlib
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.kubeclient.config.kubeconfig import Config, ConfigError, merged


def new_endpoint(member: Config, directory: str) -> str:
    """Return the member's URL according to ``directory/*/kubeconfig`` if only its port has changed, else "".

    The member is recognized by its CA. Only the files' server entries are read, never their credentials.
    """
    if not directory or not member.ca:
        return ""
    servers = set()
    for file in Path(directory).glob("*/kubeconfig"):
        with contextlib.suppress(ConfigError, OSError, ValueError):
            for entry in merged([str(file)])["clusters"]:
                cluster = entry.get("cluster") or {}
                same_host = urlsplit(cluster.get("server") or "").hostname == urlsplit(member.server).hostname
                if same_host and base64.b64decode(cluster.get("certificate-authority-data") or "") == member.ca:
                    servers.add(cluster["server"])
    return "" if member.server in servers else min(servers, default="")
