"""Computes the files that kubeadm would write on a node: certificates, kubeconfigs, manifests, kubelet settings."""

import shlex
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from minik8s.cluster.planning import kubeadm as plan
from minik8s.cluster.planning.kubeadm import Flags
from minik8s.cluster.providers.kubeadm import initscript, staticpods
from minik8s.cluster.providers.kubeadm.staticpods import PKI
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.net import resolvconf
from minik8s.util.formats import yamlwriter

KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
KUBELET_FLAGS = "/var/lib/kubelet/kubeadm-flags.env"
_KUBELET_PKI = "/var/lib/kubelet/pki"
#: The first call makes the kubelet load its CRI server, which on a busy machine outlasts crictl's default of 2 s.
_CRICTL_CONFIG = {"runtime-endpoint": "unix:///var/lib/kubelet/cri.sock", "timeout": 30}
#: The control plane's key pairs: the name on the node -> the name in the cluster's directory.
_KEY_PAIRS = {
    **{name: name for name in ("ca", "apiserver", "apiserver-etcd-client", "apiserver-kubelet-client")},
    **{name: name for name in ("front-proxy-ca", "front-proxy-client", "etcd/ca", "etcd/healthcheck-client")},
    **{name: name for name in ("controller-manager-server", "scheduler-server")},
    "etcd/server": "etcd/etcd-0",
    "etcd/peer": "etcd/etcd-0-peer",
}


class File(NamedTuple):
    content: bytes
    mode: int = 0o600


def of_node(spec: Spec, home: Home, node: str, flags: dict[str, Flags]) -> dict[str, File]:
    """Return a node's files by path. ``flags`` are those of :func:`plan.flags`. Call once the credentials exist."""
    files = _name_resolution(spec, node) | _kubelet_credentials(home, node)
    root_dir = str(home.node(node).resolve())  # a node lacks the machine's symlinks
    files |= _kubelet_settings(spec, node, flags[f"kubelet-{node}"] | {"root-dir": root_dir})
    if node == plan.control_plane(spec):
        files |= _control_plane_credentials(spec, home)
        for name, pod in staticpods.manifests(spec, home, flags).items():
            files[f"/etc/kubernetes/manifests/{name}.yaml"] = _yaml(pod)
    return files


def resolv_conf() -> str:
    """Return the machine's resolver settings, without the servers on its loopback, which a node cannot reach."""
    is_behind_stub = resolvconf.nameservers(resolvconf.PATH) == [resolvconf.STUB] and resolvconf.BEHIND_STUB.exists()
    source = resolvconf.BEHIND_STUB if is_behind_stub else resolvconf.PATH
    lines = source.read_text(errors="replace").splitlines(keepends=True) if source.exists() else []
    return "".join(line for line in lines if not any(map(resolvconf.is_loopback, line.split())))


def _name_resolution(spec: Spec, node: str) -> dict[str, File]:
    hosts = ["127.0.0.1\tlocalhost\n", "::1\tlocalhost ip6-localhost ip6-loopback\n"]
    hosts += [f"{spec.node_address(name)}\t{name}\n" for name in spec.node_names]
    texts = {"/etc/hostname": f"{node}\n", "/etc/hosts": "".join(hosts), "/etc/resolv.conf": resolv_conf()}
    return {path: File(text.encode(), 0o644) for path, text in texts.items()}


def _kubelet_credentials(home: Home, node: str) -> dict[str, File]:
    client = f"{_KUBELET_PKI}/kubelet-client-current.pem"
    key_pair = [(home.pki / f"kubelet-{node}.{suffix}").read_bytes() for suffix in ("crt", "key")]
    kubeconfig = _read_kubeconfig(home.kubeconfigs / f"kubelet-{node}")
    kubeconfig["users"][0]["user"] = {"client-certificate": client, "client-key": client}
    return {
        client: File(b"".join(key_pair)),
        f"{_KUBELET_PKI}/kubelet.crt": _copy(home.pki / f"kubelet-{node}-server.crt"),
        f"{_KUBELET_PKI}/kubelet.key": _copy(home.pki / f"kubelet-{node}-server.key"),
        f"{PKI}/ca.crt": _copy(home.pki / "ca.crt"),
        "/etc/kubernetes/kubelet.conf": _yaml(kubeconfig),
        "/etc/kubernetes/network.conf": _yaml(_read_kubeconfig(home.kubeconfigs / f"proxy-{node}")),
    }


def _kubelet_settings(spec: Spec, node: str, flags: Flags) -> dict[str, File]:
    """Split a kubelet's flags between its configuration file and its command line."""
    flags = dict(flags)
    config = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": True},
            "x509": {"clientCAFile": f"{PKI}/ca.crt"},
        },
        "authorization": {"mode": "Webhook"},
        "clusterDNS": flags.pop("cluster-dns").split(","),
        "clusterDomain": flags.pop("cluster-domain"),
        "containerRuntimeEndpoint": flags.pop("container-runtime-endpoint"),
        "podPidsLimit": int(flags.pop("pod-max-pids")),
        "staticPodPath": "/etc/kubernetes/manifests",
        "tlsCertFile": f"{_KUBELET_PKI}/kubelet.crt",
        "tlsPrivateKeyFile": f"{_KUBELET_PKI}/kubelet.key",
    }
    in_files = ("kubeconfig", "pod-manifest-path", "client-ca-file", "tls-cert-file", "tls-private-key-file")
    for name in (*in_files, "network-kubeconfig", "address", "port", "node-mounts"):
        flags.pop(name, None)
    has_configured_role = plan.CONTROL_PLANE_LABEL in spec.config.registrations.get(node, {}).get("labels", ())
    if node == plan.control_plane(spec) and spec.nodes > 1 and not has_configured_role:
        flags.setdefault("register-with-taints", f"{plan.CONTROL_PLANE_LABEL}:NoSchedule")
    return {
        KUBELET_CONFIG: _yaml(config, 0o644),
        KUBELET_FLAGS: File(f"KUBELET_KUBEADM_ARGS={shlex.quote(shlex.join(plan.arguments(flags)))}\n".encode(), 0o644),
        "/etc/default/kubelet": File(b"KUBELET_EXTRA_ARGS=\n", 0o644),
        "/etc/crictl.yaml": _yaml(_CRICTL_CONFIG, 0o644),
        initscript.PATH: File(initscript.TEXT.encode(), 0o755),
    }


def _control_plane_credentials(spec: Spec, home: Home) -> dict[str, File]:
    files = {f"{PKI}/{name}": _copy(home.pki / name) for name in ("sa.key", "sa.pub")}
    for name, source in _KEY_PAIRS.items():
        for suffix in ("crt", "key"):
            files[f"{PKI}/{name}.{suffix}"] = _copy(home.pki / f"{source}.{suffix}")
    admin = _read_kubeconfig(home.own_kubeconfig)
    admin["clusters"][0]["cluster"]["server"] = plan.api_url(spec)
    return files | {
        "/etc/kubernetes/admin.conf": _yaml(admin),
        "/root/.kube/config": _yaml(admin),
        "/etc/kubernetes/scheduler.conf": _yaml(_read_kubeconfig(home.kubeconfigs / "scheduler")),
        "/etc/kubernetes/controller-manager.conf": _yaml(_read_kubeconfig(home.kubeconfigs / "controllers")),
    }


def _read_kubeconfig(path: Path) -> Any:
    return orjson.loads(path.read_bytes())


def _copy(path: Path) -> File:
    return File(path.read_bytes(), 0o600 if path.suffix == ".key" else 0o644)


def _yaml(value: Any, mode: int = 0o600) -> File:
    return File(yamlwriter.dump(value).encode(), mode)
