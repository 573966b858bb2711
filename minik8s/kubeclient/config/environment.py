"""The environment of the programs that we start against a cluster: tests, ``mk8s with``, the course, an operator.

It names that cluster, and drops every variable that a common client prefers to ``$KUBECONFIG``.
"""

import json
import os
from collections.abc import Mapping

#: In a pytest run that has replaced ``$KUBECONFIG``, the files that the developer's clients would read.
ORIGINAL_KUBECONFIG = "MK8S_ORIGINAL_KUBECONFIG"

_POD = "SERVICE_HOST SERVICE_PORT SERVICE_PORT_HTTPS PORT PORT_443_TCP PORT_443_TCP_ADDR MASTER AUTH_TOKEN"
_HELM = "APISERVER CONTEXT TOKEN CAFILE ASUSER ASGROUPS INSECURE_SKIP_TLS_VERIFY TLS_SERVER_NAME"
_TERRAFORM = (
    "CONFIG_PATH CONFIG_PATHS HOST CTX CTX_CLUSTER CTX_AUTH_INFO TOKEN USER PASSWORD CLUSTER_CA_CERT_DATA "
    "CLIENT_CERT_DATA CLIENT_KEY_DATA PROXY_URL TLS_SERVER_NAME"
)
_GITLAB = "URL CONTEXT CA_PEM CA_PEM_FILE"
_ANSIBLE = "KUBECONFIG CONTEXT HOST API_KEY USERNAME PASSWORD CERT_FILE KEY_FILE SSL_CA_CERT"

#: The variables that name another cluster, or hold its credentials.
OTHER_CLUSTER_VARIABLES = (
    *(f"KUBERNETES_{name}" for name in _POD.split()),
    *(f"HELM_KUBE{name}" for name in _HELM.split()),
    *(f"KUBE_{name}" for name in f"{_TERRAFORM} {_GITLAB}".split()),
    *(f"K8S_AUTH_{name}" for name in _ANSIBLE.split()),
    "HELM_DRIVER_SQL_CONNECTION_STRING",
    "HELMFILE_KUBE_CONTEXT",
    "SKAFFOLD_KUBECONFIG",
    "SKAFFOLD_KUBE_CONTEXT",
)


def naming(kubeconfig: str | os.PathLike[str], root: str | os.PathLike[str]) -> dict[str, str]:
    """Return the variables that name a cluster. ``root`` becomes ``$MK8S_HOME``, and must hold no other cluster."""
    return {
        "KUBECONFIG": os.fspath(kubeconfig),
        "MK8S_HOME": os.fspath(root),
        # kubectl caches discovery by server address, which the next cluster may reuse.
        "KUBECACHEDIR": os.path.join(root, "kubectl"),
    }


def isolated(variables: Mapping[str, str], inherited: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return the whole environment of a program: ``variables``, and those ``inherited`` that name no other cluster."""
    harmless = {name: value for name, value in inherited.items() if name not in OTHER_CLUSTER_VARIABLES}
    return harmless | dict(variables)


def refusing_kubeconfig(message: str) -> bytes:
    """Return a kubeconfig that leads to no cluster, and makes its client print ``message`` when it connects.

    A missing or empty file would not do: clients then try ``localhost:8080`` or the pod's service account.
    """
    plugin = {
        "apiVersion": "client.authentication.k8s.io/v1beta1",
        "command": "/bin/sh",
        "args": ["-c", 'printf "%s\\n" "$0" >&2; exit 1', message],
        "interactiveMode": "Never",
    }
    return json.dumps(kubeconfig_of("mk8s-no-cluster", {"server": "https://127.0.0.1:1"}, {"exec": plugin})).encode()


def kubeconfig_of(name: str, cluster: object, user: object, user_name: str = "", **context: str) -> dict[str, object]:
    """Return a kubeconfig that has one context, with the further fields in ``context``."""
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": name,
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": user_name or name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": user_name or name, **context}}],
    }
