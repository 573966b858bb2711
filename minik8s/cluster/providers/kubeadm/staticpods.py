"""The control plane's static pods, with kubeadm's names, labels, volumes and requests."""

import os
from pathlib import Path

from minik8s.apimachinery.meta import Object
from minik8s.cluster import ClusterError
from minik8s.cluster.planning import kubeadm as plan
from minik8s.cluster.planning.kubeadm import Flags
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.providers.kubeadm import programs
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.flags import boolean
from minik8s.kubeclient.leaderelection import IDENTITY_VARIABLE
from minik8s.util.formats import reader

PKI = "/etc/kubernetes/pki"
#: By component, where a node has the copies of the files that the cluster file's flags name.
COPIES = {name: f"/etc/kubernetes/{name}-files" for name in selection.CONTROL_PLANE}
_MANIFESTS = "layers/etc/upper/kubernetes/manifests"
_ETCD_DATA = "/var/lib/etcd"
#: The value of the priority class system-node-critical. No admission plugin fills it in for a static pod.
_NODE_CRITICAL = 2_000_001_000

#: Volumes by name. Each is a path, the same on the node and in the container, and a hostPath type.
type Volumes = dict[str, tuple[str, str]]


def manifests(spec: Spec, home: Home, flags: dict[str, Flags]) -> dict[str, Object]:
    """Return the static pods by name. ``flags`` are those of :func:`plan.flags`."""
    node = plan.control_plane(spec)
    address = spec.node_address(node)

    def on_node(process: str) -> Flags:
        values = {name: value.replace(str(home.pki), PKI) for name, value in flags[process].items()}
        component = process.removesuffix("-0")
        for argument in spec.layout.host_flags.get(component, ()):
            # The version that `up` has checked. The file itself may have been edited since.
            if version := spec.config.file_versions.get(argument):
                values[argument.removeprefix("--").partition("=")[0]] = f"{COPIES[component]}/{version}"
        return values

    upstream = selection.programs(spec)
    all_keys = {"k8s-certs": (PKI, "DirectoryOrCreate")}
    scheduler = on_node("scheduler")
    pods = [
        _etcd(on_node("etcd-0"), node, address, has_upstream_api="apiserver-0" in upstream),
        _api_server(on_node("apiserver-0"), address),
        _elected("controller-manager", on_node("controllers"), node, "200m", all_keys, "controllers" in upstream),
        _elected("scheduler", scheduler, node, "100m", _serving_files(scheduler), "scheduler" in upstream),
    ]
    return {pod["metadata"]["name"]: pod for pod in pods}


def pod_spec(name: str, command: list[str], volumes: Volumes, **container: object) -> Object:
    """Return the spec of a pod that runs one of our programs. ``container`` holds further fields of its container."""
    volumes = volumes | {"minik8s": (programs.DIRECTORY, "Directory")}
    mounts = [
        {"name": volume, "mountPath": path, **({} if path == _ETCD_DATA else {"readOnly": True})}
        for volume, (path, _) in volumes.items()
    ]
    fields = {"name": name, "image": "mk8s.local/host", "imagePullPolicy": "IfNotPresent", "command": command}
    return {
        "containers": [{**fields, **container, "volumeMounts": mounts}],
        "volumes": [
            {"name": volume, "hostPath": {"path": path, "type": kind}} for volume, (path, kind) in volumes.items()
        ],
    }


def probes(endpoint: Object, *, live: str = "/livez", started: str = "/readyz") -> Object:
    """Return a container's probes of the ``httpGet`` endpoint. It counts as started once ``started`` succeeds."""
    ready = endpoint | {"path": started}
    return {
        "startupProbe": {"httpGet": ready, "periodSeconds": 1, "timeoutSeconds": 15, "failureThreshold": 240},
        "livenessProbe": {"httpGet": endpoint | {"path": live}, "timeoutSeconds": 15, "failureThreshold": 8},
    }


def arguments(node_files: Path, name: str) -> list[str]:
    """Return the command in a static pod's manifest, as the administrator has left it; none if that is unreadable."""
    try:
        container = reader.load_file(str(node_files / _MANIFESTS / f"{name}.yaml"))["spec"]["containers"][0]
        return [str(word) for word in container["command"] + container.get("args", [])]
    except OSError, reader.ReadError, LookupError, TypeError, AttributeError:
        return []


def store_directory(node_files: Path) -> Path:
    """Return where on this machine the store has its data, by its manifest, which the administrator may change."""
    manifest = node_files / _MANIFESTS / "etcd.yaml"
    root = node_files.resolve() / "root"
    try:
        path = _data_host_path(reader.load_file(str(manifest))["spec"]) if manifest.exists() else _ETCD_DATA
    except reader.ReadError, LookupError, TypeError, ValueError, AttributeError:
        raise ClusterError(f"{manifest} names no --data-dir in a hostPath volume: correct it") from None
    relative = path.lstrip("/")
    if (root / relative).resolve() != root / relative:
        raise ClusterError(f"the store's directory {path} is behind a symlink: use etcdctl in mk8s node shell")
    return node_files / "root" / relative


def _data_host_path(pod: Object) -> str:
    container = pod["containers"][0]
    words = container["command"] + container.get("args", [])
    data_dir = Path(dict(word.split("=", 1) for word in words if "=" in word)["--data-dir"])
    [mount] = [mount for mount in container["volumeMounts"] if data_dir.is_relative_to(mount["mountPath"])]
    [volume] = [volume for volume in pod["volumes"] if volume["name"] == mount["name"]]
    return str(volume["hostPath"]["path"] / data_dir.relative_to(mount["mountPath"]))


def _etcd(flags: Flags, node: str, address: str, *, has_upstream_api: bool) -> Object:
    peer_url = f"https://{address}:2380"
    flags = flags | {
        "name": node,
        "data-dir": _ETCD_DATA,
        "listen-client-urls": f"https://127.0.0.1:2379,https://{address}:2379",
        "advertise-client-urls": f"https://{address}:2379",
        "listen-peer-urls": peer_url,
        "initial-advertise-peer-urls": peer_url,
        "initial-cluster": f"{node}={peer_url}",
        "cert-file": f"{PKI}/etcd/server.crt",
        "key-file": f"{PKI}/etcd/server.key",
        "peer-cert-file": f"{PKI}/etcd/peer.crt",
        "peer-key-file": f"{PKI}/etcd/peer.key",
    }
    volumes = {"etcd-certs": (f"{PKI}/etcd", "DirectoryOrCreate"), "etcd-data": (_ETCD_DATA, "DirectoryOrCreate")}
    container = probes({"host": "127.0.0.1", "port": 2381, "scheme": "HTTP"})
    # An API server without its store stops slowly. Upstream's accepts the action "sleep" only from 1.30 on.
    pause = {"exec": {"command": ["sleep", "1"]}} if has_upstream_api else {"sleep": {"seconds": 1}}
    container["lifecycle"] = {"preStop": pause}
    return _static_pod("etcd", flags, volumes, "100m", container)


def _api_server(flags: Flags, address: str) -> Object:
    flags = flags | {"advertise-address": address}
    flags.pop("cluster-dns", None)  # the Service kube-dns comes with the Deployment
    endpoint = {"host": address, "port": plan.API_PORT, "scheme": "HTTPS"}
    container = probes(endpoint)
    if "authentication-config" in flags or not boolean(flags.get("anonymous-auth", "true")):  # HTTP may get 401
        for probe in container.values():
            del probe["httpGet"]
            probe["tcpSocket"] = {"host": address, "port": plan.API_PORT}
    return _static_pod("kube-apiserver", flags, {"k8s-certs": (PKI, "DirectoryOrCreate")}, "250m", container)


def _elected(component: str, flags: Flags, node: str, cpu: str, volumes: Volumes, is_upstream: bool) -> Object:
    """Return the pod of the scheduler or the controller manager. Ours has no standby, so it keeps its Lease."""
    kubeconfig = f"/etc/kubernetes/{component}.conf"
    flags = flags | {name: kubeconfig for name in flags if name.endswith("kubeconfig") and not _is_copy(flags[name])}
    if "flex-volume-plugin-dir" in flags:  # it creates that directory, and a container's /usr is read-only
        flags["flex-volume-plugin-dir"] = "/tmp/flexvolume"
    endpoint = {"host": "127.0.0.1", "port": int(flags["secure-port"]), "scheme": "HTTPS"}
    container = probes(endpoint, live="/healthz", started="/healthz" if is_upstream else "/readyz")
    if not is_upstream:
        flags = {"leader-elect-sole-candidate": "true"} | flags
        container["env"] = [{"name": IDENTITY_VARIABLE, "value": f"{node}_kube-{component}"}]
    return _static_pod(
        f"kube-{component}", flags, volumes | {"kubeconfig": (kubeconfig, "FileOrCreate")}, cpu, container
    )


def _serving_files(flags: Flags) -> Volumes:
    names = {"serving-cert": "tls-cert-file", "serving-key": "tls-private-key-file", "client-ca": "client-ca-file"}
    return {volume: (flags[name], "File") for volume, name in names.items() if name in flags}


def _is_copy(value: str) -> bool:
    return os.path.dirname(value) in COPIES.values()


def _static_pod(name: str, flags: Flags, volumes: Volumes, cpu: str, container: Object) -> Object:
    if copy := next(filter(_is_copy, flags.values()), None):
        volumes = volumes | {"flag-files": (os.path.dirname(copy), "Directory")}
    spec = pod_spec(name, [name, *plan.arguments(flags)], volumes, resources={"requests": {"cpu": cpu}}, **container)
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "kube-system", "labels": {"component": name, "tier": "control-plane"}},
        "spec": spec | {"hostNetwork": True, "priority": _NODE_CRITICAL, "priorityClassName": "system-node-critical"},
    }
