"""Bootstrap tokens, and the ConfigMaps and RBAC objects that let hosts join. Upstream: kubeadm's ``bootstraptoken``
phase.

A token allows only requesting a kubelet certificate, and reading ``cluster-info`` and the encrypted CA keys
(:mod:`.uploadcerts`).
"""

import base64
import datetime
import secrets
import string
from collections.abc import Iterator
from typing import Any

import orjson

from minik8s.api import bootstraptokens as tokens
from minik8s.apimachinery import meta
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import controlplanes, routing, sharedsettings, uploadcerts, wireguard
from minik8s.cluster.machines.topology import annotation
from minik8s.cluster.planning import machine
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Creator, ExternalStore, HostBridge, Kubeadm
from minik8s.kubeclient import ApiError, Client, Config
from minik8s.util import wait

GROUP = "system:bootstrappers:kubeadm:default-node-token"
#: The ConfigMap with the cluster's network configuration, and the digest of its settings.
NETWORK = "minik8s-network"
#: The Secret with the workers' settings, whose flags and files may hold credentials.
SETTINGS = "minik8s-settings"
#: Seconds; enough for another controller manager to take over from a lost one.
_TIMEOUT = 60.0
_ID_LENGTH = 6
_SECRET_LENGTH = 16
_USAGE_PREFIX = "usage-bootstrap-"
_RBAC = "rbac.authorization.k8s.io"
_REQUESTS = "system:certificates.k8s.io:certificatesigningrequests"
#: Binding -> (ClusterRole, group)
_CLUSTER_ROLE_BINDINGS = {
    "kubeadm:kubelet-bootstrap": ("system:node-bootstrapper", GROUP),
    "kubeadm:node-autoapprove-bootstrap": (f"{_REQUESTS}:nodeclient", GROUP),
    "kubeadm:node-autoapprove-certificate-rotation": (f"{_REQUESTS}:selfnodeclient", "system:nodes"),
}
#: Role -> (namespace, the one object that it may read, subject)
_READER_ROLES = {
    "kubeadm:bootstrap-signer-clusterinfo": (tokens.INFO_NAMESPACE, tokens.INFO, ("User", "system:anonymous")),
    "minik8s:cluster-info": (tokens.INFO_NAMESPACE, tokens.INFO, ("Group", GROUP)),
    "minik8s:network": ("kube-system", NETWORK, ("Group", "system:nodes")),
    "minik8s:settings": ("kube-system", SETTINGS, ("Group", "system:nodes")),
    "minik8s:control-planes": ("kube-system", controlplanes.NAME, ("Group", "system:nodes")),
    "kubeadm:kubeadm-certs": ("kube-system", uploadcerts.NAME, ("Group", GROUP)),
}


def joinable(spec: Spec) -> str:
    """Return the URL of this control plane's API server for joining hosts. Raises ClusterError if none can join."""
    spec = machine.view(spec)
    if isinstance(spec.layout, Kubeadm):
        raise ClusterError("other machines cannot join a cluster with the kubeadm layout")
    if not isinstance(spec.network, HostBridge):
        raise ClusterError(
            "the nodes of this cluster have no network of their own, so other machines cannot reach them"
        )
    if not spec.has_kernel_rules:
        raise ClusterError(
            "other machines cannot join a cluster that has no packet filter: mk8s doctor says what to do"
        )
    if spec.dual:
        raise ClusterError("other machines cannot join a dual-stack cluster: routing between machines is IPv4 only")
    if spec.config.pod_subnet:
        raise ClusterError(
            "other machines cannot join a cluster with networking.podSubnet or disableDefaultCNI: "
            "create it without these fields, and choose its addresses with --subnet"
        )
    hosts = spec.config.hosts
    host = spec.role.store_address or next(iter(hosts), "")
    if not host:
        raise ClusterError(
            "no other machine reaches this cluster yet: "
            f"mk8s up --name {spec.name} --listen ADDRESS, with an address of this machine"
        )
    return spec.api_url(host=host)


def address(spec: Spec) -> str:
    """Return the IPv4 address at which other control planes reach this host. Raises ClusterError if none can join."""
    if not machine.address(spec):
        raise ClusterError(f"control planes need an address, not a name: mk8s up --name {spec.name} --listen ADDRESS")
    return machine.address(spec)


async def ensure_bootstrap_objects(client: Client, home: Home, spec: Spec) -> None:
    """Create or update the ConfigMaps and RBAC objects that machines need, except ``cluster-info``. Idempotent."""
    for api_version, plural, obj in _objects(home, machine.view(spec)):
        await _ensure(client, api_version, plural, obj)


def _cluster_info(home: Home, spec: Spec) -> str:
    """Return the public kubeconfig, with the CA and this control plane's URL."""
    authority = base64.b64encode((home.pki / "ca.crt").read_bytes()).decode()
    cluster = {"name": "", "cluster": {"server": joinable(spec), "certificate-authority-data": authority}}
    kubeconfig = {"apiVersion": "v1", "kind": "Config", "clusters": [cluster], "contexts": [], "users": []}
    return orjson.dumps(kubeconfig).decode()


def _objects(home: Home, spec: Spec) -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yield the objects that joining needs, each with its API version and resource name."""
    network_config = {
        "nodes": spec.subnet,
        "pods": spec.cluster_cidr,
        "services": spec.service_cidr,
        "dns": spec.dns_address,
        "ca": (home.pki / "ca.crt").read_text(),
    }
    if spec.config.subnet:
        network_config["slot"] = str(spec.slot)
    if spec.config.wireguard and isinstance(spec.role, Creator):
        network_config["wireguard"] = f"{wireguard.public_key(home)} {wireguard.port(spec)}"
    yield "v1", "configmaps", _config_map("kube-system", NETWORK, network_config)
    yield "v1", "configmaps", controlplanes.config_map(controlplanes.own(spec))
    yield from _rbac_objects()


async def announce_settings(client: Client, shared: sharedsettings.Shared) -> None:
    """Publish the digest of all settings, which tells the other control planes to read the store."""
    data = {"digest": sharedsettings.digest(shared)}
    await _ensure(client, "v1", "configmaps", _config_map("kube-system", NETWORK, data))


async def share_with_workers(client: Client, shared: sharedsettings.Shared) -> None:
    """Put the workers' part of the settings into their Secret."""
    await announce_settings(client, shared)
    wanted = sharedsettings.for_workers(shared)
    if wanted != await read_workers_settings(client, {}):  # a write may use a key that other API servers still lack
        data = {"settings": base64.b64encode(orjson.dumps(wanted)).decode()}
        metadata = {"name": SETTINGS, "namespace": "kube-system"}
        await _ensure(client, "v1", "secrets", {"metadata": metadata, "data": data})
    # stored by <= 0.3.0, where every node could read them
    await client.resource("v1", "configmaps").patch(NETWORK, {"data": {"settings": None}}, "kube-system")


async def read_network_config(client: Client) -> dict[str, str]:
    return dict((await client.resource("v1", "configmaps").get(NETWORK, "kube-system"))["data"])


async def read_workers_settings(client: Client, network_config: dict[str, str]) -> sharedsettings.Shared:
    """Return the workers' settings. An API error counts as none, unless ``network_config`` announces some."""
    try:
        stored = await client.resource("v1", "secrets").get(SETTINGS, "kube-system")
    except ApiError as error:
        if error.not_found or "digest" not in network_config:
            return {}
        raise
    settings = stored.get("data", {}).get("settings")
    return sharedsettings.for_workers(orjson.loads(base64.b64decode(settings))) if settings else {}


def _rbac_objects() -> Iterator[tuple[str, str, dict[str, Any]]]:
    for name, (role, group) in _CLUSTER_ROLE_BINDINGS.items():
        binding = {
            "metadata": {"name": name},
            "roleRef": _role_ref("ClusterRole", role),
            "subjects": [_subject("Group", group)],
        }
        yield f"{_RBAC}/v1", "clusterrolebindings", binding
    for name, (namespace, readable, subject) in _READER_ROLES.items():
        metadata = {"name": name, "namespace": namespace}
        plural = "secrets" if readable in (uploadcerts.NAME, SETTINGS) else "configmaps"
        verbs = ["get", "list", "watch"] if readable == controlplanes.NAME else ["get"]
        rule = {"apiGroups": [""], "resources": [plural], "resourceNames": [readable], "verbs": verbs}
        yield f"{_RBAC}/v1", "roles", {"metadata": metadata, "rules": [rule]}
        binding = {"metadata": metadata, "roleRef": _role_ref("Role", name), "subjects": [_subject(*subject)]}
        yield f"{_RBAC}/v1", "rolebindings", binding


def _config_map(namespace: str, name: str, data: dict[str, str]) -> dict[str, Any]:
    return {"metadata": {"name": name, "namespace": namespace}, "data": data}


def _role_ref(kind: str, name: str) -> dict[str, str]:
    return {"apiGroup": _RBAC, "kind": kind, "name": name}


def _subject(kind: str, name: str) -> dict[str, str]:
    return {"apiGroup": _RBAC, "kind": kind, "name": name}


async def _ensure(client: Client, api_version: str, plural: str, obj: dict[str, Any]) -> None:
    api = client.resource(api_version, plural)
    metadata = obj["metadata"]
    try:
        await api.create(obj)
    except ApiError as error:
        if not error.already_exists:
            raise
        if "data" in obj:  # a merge patch keeps the signatures
            owners = {"ownerReferences": metadata.get("ownerReferences")}
            await api.patch(metadata["name"], {"metadata": owners, "data": obj["data"]}, metadata["namespace"])


# -- tokens -----------------------------------------------------------------------------------------------------------


def generate() -> str:
    """Return a random token: its ID, a dot, and its secret."""
    return f"{_random_text(_ID_LENGTH)}.{_random_text(_SECRET_LENGTH)}"


def _random_text(length: int) -> str:
    return "".join(secrets.choice(string.ascii_lowercase + string.digits) for _ in range(length))


def secret(token: str, seconds: float, description: str, now: float) -> dict[str, Any]:
    """Build the Secret of a bootstrap token that expires in ``seconds``, or never if that is 0."""
    match = tokens.FORM.fullmatch(token)
    if match is None:
        raise ClusterError(f"{token!r} is not a valid token: want 6 lower-case letters or digits, a dot, and 16 more")
    data = {
        "token-id": match[1],
        "token-secret": match[2],
        "usage-bootstrap-authentication": "true",
        "usage-bootstrap-signing": "true",
        "auth-extra-groups": GROUP,
        "description": description,
        "expiration": meta.format_time(now + seconds) if seconds else "",
    }
    metadata = {"name": f"{tokens.PREFIX}{match[1]}", "namespace": tokens.NAMESPACE}
    return {
        "metadata": metadata,
        "type": tokens.TYPE,
        "stringData": {key: value for key, value in data.items() if value},
    }


def row(obj: dict[str, Any], now: float) -> list[str]:
    """Format a token's Secret as a row of ``kubeadm token list``, without the groups."""
    data = tokens.data(obj)
    enabled = [key for key, value in data.items() if key.startswith(_USAGE_PREFIX) and value == "true"]
    return [
        f"{data.get('token-id')}.{data.get('token-secret')}",
        _format_ttl(tokens.time_left(data.get("expiration", ""), now)),
        data.get("expiration") or "<never>",
        ",".join(sorted(key.removeprefix(_USAGE_PREFIX) for key in enabled)),
        data.get("description") or "<none>",
    ]


def _format_ttl(seconds: float) -> str:
    if seconds == float("inf"):
        return "<forever>"
    return str(datetime.timedelta(seconds=int(seconds))) if seconds else "<invalid>"


def _admin(home: Home) -> Client:
    return Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-token")


async def create(home: Home, spec: Spec, token_secret: dict[str, Any], certificate_key: str = "") -> None:
    """Create the bootstrap token Secret, and wait until ``cluster-info`` is signed with it, so that it is usable.

    With a ``certificate_key``, also upload the encrypted CA keys for a joining control plane.
    """
    token_id = token_secret["stringData"]["token-id"]
    async with _admin(home) as client:
        await ensure_bootstrap_objects(client, home, spec)
        # Only here, because each change voids the signatures of all tokens until the controller manager renews them.
        info = _cluster_info(home, spec)
        await _ensure(client, "v1", "configmaps", _config_map(tokens.INFO_NAMESPACE, tokens.INFO, {"kubeconfig": info}))
        local = sharedsettings.export(spec)
        try:
            await share_with_workers(client, await sharedsettings.publish(spec, home, {}))
        except sharedsettings.StoreUnavailable as error:
            if not isinstance(spec.store, ExternalStore):
                raise
            if certificate_key:
                raise ClusterError(f"{error}\ncontrol planes need etcd's JSON gateway: --enable-grpc-gateway") from None
            await share_with_workers(client, local)
        try:
            token = await client.resource("v1", "secrets").create(token_secret)
        except ApiError as error:
            if error.already_exists:
                raise ClusterError(f"there is a token {token_id} already") from None
            raise
        if certificate_key:
            store = {sharedsettings.EXTERNAL_ETCD: local[sharedsettings.EXTERNAL_ETCD]}
            await _ensure(client, "v1", "secrets", uploadcerts.secret(home, certificate_key, token, store))
        config_maps = client.resource("v1", "configmaps")

        async def is_signed() -> bool:
            return tokens.SIGNATURE + token_id in (await config_maps.get(tokens.INFO, tokens.INFO_NAMESPACE))["data"]

        if not await wait.until_async(is_signed, _TIMEOUT):
            raise ClusterError(f"the controller manager does not sign the token: see mk8s status{disk.hint(home)}")


async def check_wireguard(home: Home, spec: Spec, *, for_control_plane: bool, will_switch: bool = False) -> str:
    """Apply :func:`routing.check_wireguard` to the running cluster, before a token is created.

    ``will_switch`` says that :func:`switch_to_wireguard` follows, so that only the machines without the tools count.
    """
    async with _admin(home) as client:
        nodes = (await client.resource("v1", "nodes").list())["items"]
        planes = await controlplanes.listed(client)
    staying = [node for node in nodes if not (will_switch and annotation(node, wireguard.TOOLS))]
    return routing.check_wireguard(spec, staying, has_several_planes=for_control_plane or len(planes) > 1)


async def switch_to_wireguard(home: Home, spec: Spec) -> list[str]:
    """Ask the machines that joined without WireGuard to use it. Return the nodes of those that have the tools."""
    async with _admin(home) as client:
        nodes = (await client.resource("v1", "nodes").list())["items"]
        await _ensure(client, "v1", "configmaps", _config_map("kube-system", NETWORK, {wireguard.FOR_ALL: "true"}))
    return routing.plain_nodes(spec, (node for node in nodes if annotation(node, wireguard.TOOLS)))


async def listed(home: Home) -> list[dict[str, Any]]:
    async with _admin(home) as client:
        secret_list = await client.resource("v1", "secrets").list(
            tokens.NAMESPACE, field_selector=f"type={tokens.TYPE}"
        )
    return list(secret_list["items"])


async def delete(home: Home, identity: str) -> None:
    async with _admin(home) as client:
        try:
            await client.resource("v1", "secrets").delete(f"{tokens.PREFIX}{identity}", tokens.NAMESPACE)
        except ApiError as error:
            raise ClusterError(f"there is no token {identity}" if error.not_found else str(error)) from None
