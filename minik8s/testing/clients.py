"""Creates third-party clients for a test cluster, using the test's namespace. Each needs its package installed."""

import os
import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from minik8s.testing.cluster import Cluster

#: These modules read $KUBECONFIG only at import, so their copy must be updated too. kopf logs in through them.
_EARLY = ("kubernetes.config.kube_config", "kubernetes_asyncio.config.kube_config")


def point_at(kubeconfig: str | None) -> None:
    """Set the default kubeconfig of all clients in this process and its children. None restores ``~/.kube/config``."""
    if kubeconfig is None:
        os.environ.pop("KUBECONFIG", None)
    else:
        os.environ["KUBECONFIG"] = kubeconfig
    for name in _EARLY:
        if name in sys.modules:
            vars(sys.modules[name])["KUBE_CONFIG_DEFAULT_LOCATION"] = kubeconfig or "~/.kube/config"


def kubernetes(cluster: Cluster) -> Any:
    """Return a ``kubernetes.client.ApiClient`` for the cluster, to pass to ``CoreV1Api`` and similar classes."""
    from kubernetes import config  # noqa: PLC0415

    new: Any = config.new_client_from_config
    return new(config_file=str(cluster.kubeconfig))


def kr8s(cluster: Cluster) -> Any:
    """Return a ``kr8s.Api`` for the cluster, for use as in ``kr8s.objects.Pod(..., api=kr8s_api)``."""
    import kr8s  # noqa: PLC0415

    return kr8s.api(kubeconfig=str(cluster.kubeconfig), namespace=cluster.namespace)


def lightkube(cluster: Cluster) -> Any:
    """Return a ``lightkube.Client`` for the cluster."""
    from lightkube import Client, KubeConfig  # noqa: PLC0415

    return Client(config=KubeConfig.from_file(str(cluster.kubeconfig)), namespace=cluster.namespace)


def httpx(cluster: Cluster) -> Any:
    """Return an authenticated ``httpx.Client`` that takes API paths: ``httpx_client.get("/api/v1/nodes")``."""
    import httpx  # noqa: PLC0415

    config = cluster.client.config
    if config.server != cluster.url:  # a simulated cluster's own client has an address that exists only inside it
        config = config.load(str(cluster.kubeconfig))
    headers = [(name.encode(), value.encode("latin-1")) for name, value in cluster.client.identity().items()]
    return httpx.Client(
        base_url=config.server,
        verify=config.ssl_context(),
        headers=headers,
        proxy=config.proxy_url or None,
        trust_env=False,
    )
