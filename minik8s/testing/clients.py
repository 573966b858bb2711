"""Clients of others for a cluster of tests, each only where its package is installed. Their namespace is the test's."""

import os
import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from minik8s.testing.cluster import Cluster

#: These read $KUBECONFIG when they are imported, and never again. Whoever uses them (kopf logs in by them) means the cluster, too.
_EARLY = ("kubernetes.config.kube_config", "kubernetes_asyncio.config.kube_config")


def point_at(kubeconfig: str | None) -> None:
    """What every client finds that is told of no kubeconfig, in this process and in those that it starts (None: the user's own)."""
    if kubeconfig is None:
        os.environ.pop("KUBECONFIG", None)
    else:
        os.environ["KUBECONFIG"] = kubeconfig
    for name in _EARLY:
        if name in sys.modules:
            vars(sys.modules[name])["KUBE_CONFIG_DEFAULT_LOCATION"] = kubeconfig or "~/.kube/config"


def kubernetes(cluster: "Cluster") -> Any:
    """``kubernetes.client.ApiClient``: hand it to ``kubernetes.client.CoreV1Api`` and its like."""
    from kubernetes import config

    new: Any = config.new_client_from_config
    return new(config_file=str(cluster.kubeconfig))


def kr8s(cluster: "Cluster") -> Any:
    """``kr8s.Api``, for ``kr8s.objects.Pod(..., api=kr8s_api)``."""
    import kr8s

    return kr8s.api(kubeconfig=str(cluster.kubeconfig), namespace=cluster.namespace)


def lightkube(cluster: "Cluster") -> Any:
    """``lightkube.Client``."""
    from lightkube import Client, KubeConfig

    return Client(config=KubeConfig.from_file(str(cluster.kubeconfig)), namespace=cluster.namespace)


def httpx(cluster: "Cluster") -> Any:
    """``httpx.Client`` for paths of the API: ``httpx_client.get("/api/v1/nodes")``."""
    import httpx

    config = cluster.client.config
    headers = [(name.encode(), value.encode("latin-1")) for name, value in cluster.client.identity().items()]
    return httpx.Client(
        base_url=config.server,
        verify=config.ssl_context(),
        headers=headers,
        proxy=config.proxy_url or None,
        trust_env=False,
    )
