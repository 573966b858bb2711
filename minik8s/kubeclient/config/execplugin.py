"""Runs a kubeconfig's ``exec`` credential plugin. Upstream: ``client-go/plugin/pkg/client/auth/exec``.

The plugin gets an ExecCredential request in ``KUBERNETES_EXEC_INFO`` and prints the response on standard output.
"""

import base64
import json
import os
import sys
from typing import Any

from minik8s.util.host import programs

_EXTENSION = "client.authentication.k8s.io/exec"
#: What a plugin with ``provideClusterInfo`` learns about the cluster.
_CLUSTER_FIELDS = (
    "server",
    "tls-server-name",
    "insecure-skip-tls-verify",
    "certificate-authority-data",
    "proxy-url",
    "disable-compression",
)


class ExecPluginError(Exception):
    """The credential plugin is missing, failed or printed invalid output. The message names the plugin."""


def run_exec_plugin(program: dict[str, Any], cluster: dict[str, Any]) -> dict[str, Any]:
    """Run the credential plugin and return its token or certificate as a kubeconfig user entry.

    ``program`` is the user's ``exec`` section and ``cluster`` the cluster's entry.
    """
    name = program.get("command")
    if not name:
        raise ExecPluginError("exec names no command")
    request = _request(program, cluster)
    variables = {variable.get("name") or "": variable.get("value") or "" for variable in program.get("env") or []}
    environment = {**os.environ, **variables, "KUBERNETES_EXEC_INFO": json.dumps(request)}
    output = _run([name, *(program.get("args") or [])], environment, program)
    return _user_entry(name, output)


def _request(program: dict[str, Any], cluster: dict[str, Any]) -> dict[str, Any]:
    """Build the ExecCredential that the plugin receives."""
    mode = program.get("interactiveMode")
    interactive = mode != "Never" and sys.stdin is not None and sys.stdin.isatty()
    if mode == "Always" and not interactive:
        raise ExecPluginError(f"{program['command']} needs a terminal to ask for credentials")
    spec: dict[str, Any] = {"interactive": interactive}
    if program.get("provideClusterInfo"):
        spec["cluster"] = {field: cluster[field] for field in _CLUSTER_FIELDS if cluster.get(field)}
        for extension in cluster.get("extensions") or []:
            if extension.get("name") == _EXTENSION:
                spec["cluster"]["config"] = extension.get("extension")
    api_version = program.get("apiVersion") or "client.authentication.k8s.io/v1"
    return {"kind": "ExecCredential", "apiVersion": api_version, "spec": spec}


def _user_entry(name: str, output: bytes) -> dict[str, Any]:
    """Convert the ExecCredential that the plugin ``name`` printed to a kubeconfig user entry."""
    try:
        status = json.loads(output)["status"]
        token = status.get("token") or ""
        certificate = _encoded(status.get("clientCertificateData"))
        key = _encoded(status.get("clientKeyData"))
    except ValueError, KeyError, TypeError, AttributeError:
        raise ExecPluginError(f"{name} did not print an ExecCredential (json parse error)") from None
    if not isinstance(token, str):
        raise ExecPluginError(f"{name} gave a token that is not a string")
    if not (token or certificate):
        raise ExecPluginError(f"{name} gave neither a token nor a certificate")
    return {"token": token, "client-certificate-data": certificate, "client-key-data": key}


def _encoded(pem: str | None) -> str:
    """Convert the PEM text of an ExecCredential to the base64 that a kubeconfig holds."""
    return base64.b64encode((pem or "").encode()).decode()


def _run(command: list[str], environment: dict[str, str], program: dict[str, Any]) -> bytes:
    hint = f"\n{program['installHint']}" if program.get("installHint") else ""
    try:
        process = programs.run_attached(command, env=environment, capture_stdout=True)
    except OSError as error:
        raise ExecPluginError(
            f"cannot run {command[0]!r} for credentials: {str(error.strerror).lower()}{hint}"
        ) from None
    except ValueError as error:
        raise ExecPluginError(f"cannot run {command[0]!r} for credentials: {error}") from None
    if process.code:
        raise ExecPluginError(f"{command[0]} failed with exit code {process.code}{hint}")
    return process.stdout
