"""Runs a kubeconfig's ``exec`` credential plugin. Upstream: ``client-go/plugin/pkg/client/auth/exec``.

The plugin gets an ExecCredential request in ``KUBERNETES_EXEC_INFO`` and prints the response on standard output.
"""

import base64
import json
import os
import subprocess
import sys
from typing import Any


class ExecPluginError(Exception):
    """The credential plugin is missing, failed or printed invalid output. The message names the plugin."""


def run_exec_plugin(program: dict[str, Any], cluster: dict[str, Any]) -> dict[str, Any]:
    """Run the credential plugin and return its token or certificate as a kubeconfig user entry.

    ``program`` is the user's ``exec`` section and ``cluster`` the cluster's entry.
    """
    name = program.get("command") or ""
    api_version = program.get("apiVersion") or "client.authentication.k8s.io/v1"
    if not name:
        raise ExecPluginError("exec names no command")
    interactive = program.get("interactiveMode") != "Never" and sys.stdin is not None and sys.stdin.isatty()
    if program.get("interactiveMode") == "Always" and not interactive:
        raise ExecPluginError(f"{name} needs a terminal to ask for credentials")
    spec: dict[str, Any] = {"interactive": interactive}
    if program.get("provideClusterInfo"):
        fields = ("server", "tls-server-name", "insecure-skip-tls-verify", "certificate-authority-data", "proxy-url")
        spec["cluster"] = {field: cluster[field] for field in (*fields, "disable-compression") if cluster.get(field)}
        for extension in cluster.get("extensions") or []:
            if extension.get("name") == "client.authentication.k8s.io/exec":
                spec["cluster"]["config"] = extension.get("extension")
    request = {"kind": "ExecCredential", "apiVersion": api_version, "spec": spec}
    own = {variable.get("name") or "": variable.get("value") or "" for variable in program.get("env") or []}
    done = _run(
        [name, *(program.get("args") or [])],
        {**os.environ, **own, "KUBERNETES_EXEC_INFO": json.dumps(request)},
        program,
    )
    try:
        status = json.loads(done)["status"]
        found = {
            "token": status.get("token") or "",
            "client-certificate-data": _encoded(status.get("clientCertificateData")),
            "client-key-data": _encoded(status.get("clientKeyData")),
        }
    except (ValueError, KeyError, TypeError, AttributeError):
        raise ExecPluginError(f"{name} did not print an ExecCredential") from None
    if not isinstance(found["token"], str):
        raise ExecPluginError(f"{name} gave a token that is not a string")
    if not (found["token"] or found["client-certificate-data"]):
        raise ExecPluginError(f"{name} gave neither a token nor a certificate")
    return found


def _encoded(pem: str | None) -> str:
    """Convert the PEM text of an ExecCredential to the base64 that a kubeconfig holds."""
    return base64.b64encode((pem or "").encode()).decode()


def _run(command: list[str], environment: dict[str, str], program: dict[str, Any]) -> bytes:
    hint = f"\n{program['installHint']}" if program.get("installHint") else ""
    try:
        done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, check=False)
    except OSError as error:
        raise ExecPluginError(
            f"cannot run {command[0]!r} for credentials: {str(error.strerror).lower()}{hint}"
        ) from None
    except ValueError as error:
        raise ExecPluginError(f"cannot run {command[0]!r} for credentials: {error}") from None
    if done.returncode:
        raise ExecPluginError(f"{command[0]} failed with exit code {done.returncode}{hint}")
    return done.stdout
