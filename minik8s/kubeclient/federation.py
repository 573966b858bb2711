"""The federation API's names, and how to connect to a member. Shared by the add-on and ``mk8s federation``.

The kinds follow Karmada's (``karmada-io/karmada/pkg/apis``), in one API group of our own.
"""

import base64

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.kubeclient.config.kubeconfig import Config, server_url
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.kubeclient.rest import ApiError, Client

GROUP = "federation.minik8s.io"
API_VERSION = f"{GROUP}/v1alpha1"
#: Holds the members' tokens in the hub, and the hub's service account in a member.
NAMESPACE = "federation-system"
#: Keeps a deleted Cluster until its copies are removed from the member.
FINALIZER = f"{GROUP}/unjoin"
#: On every copy in a member: the ID of the hub that owns it.
HUB_LABEL = f"{GROUP}/hub"
#: On every copy: the UID of its template, which tells a recreated template from an edited one.
TEMPLATE_UID = f"{GROUP}/template-uid"
#: In place of that UID, on a copy that was adopted from another hub and has not been written since.
ADOPTED = "adopted"
#: On a Cluster: unjoin it without waiting for its workloads to run elsewhere.
FORCE_UNJOIN = f"{GROUP}/force-unjoin"
#: On a workload that a policy selects and the hub runs all the same: the admission policy does not label it.
RUNS_IN_HUB = f"{GROUP}/runs-in-hub"
#: On a workload in the hub: minik8s' workload controllers leave it alone.
MANAGED_BY_LABEL = "minik8s.io/managed-by"
MANAGED_BY = "federation"
#: ``spec.managedBy`` of a Job in the hub, which is upstream's way to say the same.
JOB_MANAGER = f"{GROUP}/controller"


async def cluster_id(client: Client) -> str:
    """Return the ID of a cluster, which is the UID of its ``kube-system`` namespace."""
    return meta.uid(await client.resource("v1", "namespaces").get("kube-system"))


async def members(hub: Client) -> dict[str, Object]:
    """Return the hub's Clusters by name; none if the federation API is not installed."""
    try:
        clusters = (await hub.resource(API_VERSION, "clusters").list())["items"]
    except ApiError as error:
        if error.not_found:
            return {}
        raise
    return {meta.name(cluster): cluster for cluster in clusters}


def account_name(hub_id: str) -> str:
    """Return the name of a hub's ServiceAccount, token Secret and ClusterRoleBinding in a member."""
    return f"federation-hub-{hub_id[:8]}"


def selects_cluster(affinity: Object | None, cluster: Object) -> bool:
    """Return whether a ClusterAffinity selects a Cluster. All its parts must; an empty one selects every member."""
    affinity = affinity or {}
    name = meta.name(cluster)
    return (
        name not in affinity.get("exclude", ())
        and name in (affinity.get("clusterNames") or (name,))
        and from_label_selector(affinity.get("labelSelector", {})).matches(meta.labels(cluster))
    )


def may_run_pods(group: str, kind: str) -> bool:
    """Return whether deleting a copy of this kind may stop pods: it is a workload, or a custom kind."""
    is_custom = "." in group and not group.endswith(".k8s.io")
    return is_custom or (group in ("apps", "batch") and kind != "ControllerRevision")


def member_config(cluster: Object, secret: Object) -> Config:
    """Build the client configuration of a member from its Cluster and Secret. Raises ConfigError if they are unusable.

    The Secret holds values, not a kubeconfig, so whoever can write it cannot make us run a program or read a file.
    """
    spec = cluster["spec"]
    data = {key: base64.b64decode(value) for key, value in (secret.get("data") or {}).items()}
    if not data.get("token"):
        raise ConfigError(f"Secret {meta.key(secret)} has no token")
    config = Config(
        server=server_url(spec["apiEndpoint"], secure=True),
        ca=data.get("caBundle", b""),
        token=data["token"].decode(errors="replace").strip(),
        tls_server_name=spec.get("tlsServerName", ""),
        insecure_skip_tls_verify=spec.get("insecureSkipTLSVerification", False),
        proxy_url=data.get("proxyURL", b"").decode(errors="replace"),
    )
    config.bearer_token()  # validates it
    return config


async def load_member_config(hub: Client, cluster: Object) -> Config:
    """Read a member's Secret from the hub and return :func:`member_config`. Raises ConfigError if it is missing."""
    name = cluster["spec"]["secretRef"]["name"]
    try:
        return member_config(cluster, await hub.resource("v1", "secrets").get(name, NAMESPACE))
    except ApiError as error:
        if error.not_found:
            raise ConfigError(f"Secret {NAMESPACE}/{name} does not exist") from None
        raise
