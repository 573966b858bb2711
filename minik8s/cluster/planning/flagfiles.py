"""The flags and fields that name files, and the copies of those files for machines, containers and backups.

A copy is named after its content, so a flag that names one changes whenever the file, or a file that it names, does.
"""

import base64
import hashlib
import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, TypedDict

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import Home
from minik8s.util.formats import reader
from minik8s.util.host import statefile

FOLDER = "flag-files"
AUDIT_LOG = "--audit-log-path"
ENCRYPTION = "--encryption-provider-config"
#: Stands for the directory of the copies, in flags and in the files.
_COPIES = "@flag-files@"
_COPY_PATH = re.compile(rb"""/[^"':\n]*?/flag-files/([0-9a-f]{16}(?:\.[\w-]+)?)""")

#: A flag or a dotted field that names a file -> the fields of that file that name further ones.
type _Fields = dict[str, _Fields]


def _files(names: str, fields: _Fields | None = None) -> _Fields:
    return dict.fromkeys(names.split(), fields or {})


_KUBECONFIG = _files(
    "clusters.cluster.certificate-authority users.user.client-certificate users.user.client-key users.user.tokenFile"
)
_PLUGIN = _files("kubeConfigFile imagePolicy.kubeConfigFile", _KUBECONFIG)
_EGRESS = "egressSelections.connection.transport.tcp.tlsConfig"
#: The files that belong to the whole cluster. Nothing else is ever copied.
_COPIED: _Fields = {
    "--admission-control-config-file": {"plugins.path": _PLUGIN}
    | {f"plugins.configuration.{field}": _KUBECONFIG for field in _PLUGIN},
    "--authorization-config": {"authorizers.webhook.connectionInfo.kubeConfigFile": _KUBECONFIG},
    "--config": _files("extenders.tlsConfig.caFile extenders.tlsConfig.certFile extenders.tlsConfig.keyFile"),
    "--egress-selector-config-file": _files(f"{_EGRESS}.caBundle {_EGRESS}.clientCert {_EGRESS}.clientKey"),
    **_files(
        "--audit-webhook-config-file --authentication-kubeconfig --authentication-token-webhook-config-file "
        "--authorization-kubeconfig --authorization-webhook-config-file --bootstrap-kubeconfig --network-kubeconfig",
        _KUBECONFIG,
    ),
    **_files(
        f"{ENCRYPTION} --audit-policy-file --authentication-config --authorization-policy-file --cert-file "
        "--cloud-config --config-file --etcd-cafile --etcd-certfile --etcd-keyfile --image-credential-provider-config "
        "--key-file --leader-migration-config --oidc-ca-file --pod-manifest-path --root-ca-file --token-auth-file "
        "--tracing-config-file"
    ),
}
#: The paths that are each machine's own.
_LOCAL = _files(
    f"{AUDIT_LOG} --boot-id-file --cert-dir --cni-bin-dir --cni-conf-dir --config-dir --debug-socket-path "
    "--experimental-mounter-path --flex-volume-plugin-dir --image-credential-provider-bin-dir --image-dir "
    "--lock-file --machine-id-file --resolv-conf --volume-plugin-dir --wal-dir"
)
_SIGNERS = ("", "-kube-apiserver-client", "-kubelet-client", "-kubelet-serving", "-legacy-unknown")
#: The credentials and data directories, which the cluster normally chooses itself.
_MANAGED = _files(
    "--client-ca-file --client-crl-file --data-dir --etcd-cluster-id-file --kubeconfig --kubelet-certificate-authority "
    "--kubelet-client-certificate --kubelet-client-key --peer-ca-file --peer-cert-file --peer-crl-file --peer-key-file "
    "--peer-trusted-ca-file --proxy-client-cert-file --proxy-client-key-file --requestheader-client-ca-file --root-dir "
    "--service-account-key-file --service-account-private-key-file --service-account-signing-key-file "
    "--tls-cert-file --tls-private-key-file --trusted-ca-file "
    + " ".join(f"--cluster-signing{signer}-{part}-file" for signer in _SIGNERS for part in ("cert", "key"))
)
PATH_FLAGS = _COPIED.keys() | _LOCAL.keys() | _MANAGED.keys()
#: Without these files a component does not start.
_REQUIRED = (_COPIED.keys() - {"--pod-manifest-path"}) | {"--resolv-conf"}


class Bundle(TypedDict):
    flags: list[str]
    files: dict[str, str]  # name -> base64


def is_copied(argument: str) -> bool:
    flag, _, value = argument.partition("=")
    return flag in _COPIED and value.startswith("/") and os.path.isfile(value)


def stays_on_machine(argument: str) -> bool:
    """Return whether a flag names a path of this machine, and a container cannot be given a copy instead.

    Earlier copies are kept for going back, which must not happen to retired encryption keys.
    """
    flag = argument.partition("=/")[0]
    return flag in PATH_FLAGS and (flag not in _COPIED or flag == ENCRYPTION)


def pack(arguments: Iterable[str]) -> Bundle:
    """Bundle flags with their files. Directories stay paths. Raises ClusterError if a file is missing."""
    bundle: Bundle = {"flags": [], "files": {}}
    for argument in arguments:
        flag, _, value = argument.partition("=")
        _require_file(flag, value)
        packed = f"{flag}={_add(bundle, Path(value), _COPIED[flag])}" if is_copied(argument) else argument
        bundle["flags"].append(packed)
    return bundle


def _add(bundle: Bundle, path: Path, fields: _Fields) -> str:
    """Add a file and those that its ``fields`` name, and return its path in the bundle."""
    content = path.read_bytes()
    if path.parent.name == FOLDER and _COPY_PATH.search(content):  # undo `unpack`, also as stored by <= 0.3.0
        content = _COPY_PATH.sub(lambda match: _add(bundle, path.with_name(match[1].decode()), {}).encode(), content)
    elif fields:
        document = _parsed(content)
        for field, nested in fields.items():
            *parents, last = field.split(".")
            for parent in _descend(document, parents):
                if isinstance(parent.get(last), str) and os.path.isfile(named := path.parent / parent[last]):
                    parent[last] = _add(bundle, named, nested)
                    content = orjson.dumps(document, option=orjson.OPT_INDENT_2)
    name = hashlib.sha256(content).hexdigest()[:16] + path.suffix
    bundle["files"][name] = base64.b64encode(content).decode()
    return f"{_COPIES}/{name}"


def _parsed(content: bytes) -> Any:
    try:
        return reader.load(content, "")
    except reader.ReadError:  # the component reports that
        return None


def _descend(value: Any, keys: list[str]) -> Iterator[dict[str, Any]]:
    """Yield the mappings that ``keys`` lead to, through all items of the lists on the way."""
    for item in value if isinstance(value, list) else [value]:
        if isinstance(item, dict):
            yield from _descend(item.get(keys[0]), keys[1:]) if keys else [item]


def write(bundle: Bundle, folder: Path, location: str) -> list[str]:
    """Write the files into ``folder``, to be used in the directory ``location``. Return the flags that name them."""
    for name, encoded in bundle["files"].items():
        folder.mkdir(mode=0o700, exist_ok=True)
        content = base64.b64decode(encoded).replace(_COPIES.encode(), os.fsencode(location))
        statefile.write(folder / Path(name).name, content)
    return [argument.replace(_COPIES, location) for argument in bundle["flags"]]


def unpack(bundle: Bundle, home: Home) -> list[str]:
    """Write the files into the cluster's directory, and return the flags for this machine. Raises ClusterError."""
    arguments = []
    for argument in write(bundle, home.path / FOLDER, str(home.path / FOLDER)):
        flag, _, value = argument.partition("=")
        _require_file(flag, value)
        lacks_log_directory = flag == AUDIT_LOG and not Path(value).parent.is_dir()
        arguments.append(f"{flag}={home.log('audit')}" if lacks_log_directory else argument)
    return arguments


def _require_file(flag: str, value: str) -> None:
    if flag in _REQUIRED and value.startswith("/") and not os.path.exists(value):
        raise ClusterError(f"the cluster's flag {flag} names {value}, which this machine does not have")
