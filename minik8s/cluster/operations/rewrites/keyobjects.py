"""The stored objects that derive from a cluster's keys, and how they must change when the keys are other ones.

They are changed in the store. Through the API, a user's webhook could refuse that, and its pod may need them to start.
"""

import contextlib
import re
from base64 import b64decode, b64encode
from collections.abc import Mapping
from functools import cached_property

import orjson
from cryptography import x509

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster.certs import keyfiles
from minik8s.cluster.machines import tokens
from minik8s.cluster.operations.rewrites import localize, userfiles
from minik8s.cluster.planning import flagfiles
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import tokenkeys

TOKEN_TYPE = "kubernetes.io/service-account-token"
_CONFIG_MAPS = "/registry/configmaps/"
_SECRETS = "/registry/secrets/"
_NAMESPACES = "/registry/namespaces/"
_ROOT_CA = "kube-root-ca.crt"
_AUTHENTICATION = f"{_CONFIG_MAPS}kube-system/extension-apiserver-authentication"
_CLUSTER_INFO = f"{_CONFIG_MAPS}kube-public/cluster-info"
#: ConfigMap -> its fields that hold a CA, and that CA.
_BUNDLES = {
    _AUTHENTICATION: {"client-ca-file": "ca", "requestheader-client-ca-file": "front-proxy-ca"},
    f"{_CONFIG_MAPS}kube-system/{tokens.NETWORK}": {"ca": "ca"},
}
_JOIN_CREDENTIAL = re.compile(
    r"/registry/(secrets/kube-system/(bootstrap-token-.*|kubeadm-certs)|certificatesigningrequests/.*)"
)
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
_KUBECONFIG_CA = re.compile(r'(certificate-authority-data"?: ?"?)[\w+/=]+')
_ENCRYPTED = b"k8s:enc:"
_CORRUPT = (ValueError, LookupError, TypeError, AttributeError)


def join_credentials(values: Mapping[str, bytes]) -> list[str]:
    """Return the keys of the objects with which their holder could get a certificate from a new CA."""
    return list(filter(_JOIN_CREDENTIAL.fullmatch, values))


class DerivedObjects:
    """Those among a store's ``values``, compared with the keys in ``home``."""

    def __init__(self, values: Mapping[str, bytes], spec: Spec, home: Home) -> None:
        self._values = values
        self._spec = spec
        self._home = home
        self._keys = tokenkeys.Keys(str(home.pki / "sa.key"), ())

    @cached_property
    def _plain(self) -> dict[str, bytes]:
        """The values that may derive from the keys, decrypted if the keys for that are known here."""
        names = {*_BUNDLES, _CLUSTER_INFO}
        prefixes = (_SECRETS, _NAMESPACES)
        keys = [key for key in self._values if key in names or _is_root_ca(key) or key.startswith(prefixes)]
        return localize.as_json({key: self._values[key] for key in keys}, self._spec, self._home)

    def are_of_other_keys(self) -> bool:
        """Return whether the objects were written under another CA, or may have been. A renewal keeps a CA's key."""
        authority = keyfiles.read_certificate(self._home.pki / "ca.crt")
        bundle = self._plain.get(f"{_CONFIG_MAPS}kube-system/{_ROOT_CA}")
        if authority is None or bundle is None:
            return False
        with contextlib.suppress(ValueError):
            found = _CERTIFICATE.findall(bundle.replace(b"\\n", b"\n"))
            return all(x509.load_pem_x509_certificate(pem).public_key() != authority.public_key() for pem in found)
        return True

    def has_unreadable_tokens(self) -> bool:
        """Return whether there may be tokens in Secrets that only an API server can change."""
        return any(value.startswith(_ENCRYPTED) for key, value in self._plain.items() if key.startswith(_SECRETS))

    def changes(self) -> dict[str, bytes | None]:
        """Return the values that must change, by key. None deletes one. A cluster without a CA has none."""
        if not (self._home.pki / "ca.crt").exists():
            return {}
        changed = {}
        for key, value in self._plain.items():
            with contextlib.suppress(*_CORRUPT):
                if new := self._derived(key, value):
                    changed[key] = orjson.dumps(new)
        changed |= {key: orjson.dumps(self._root_ca(key)) for key in self._missing_root_cas()}
        stored = {key: self._values.get(key, b"") for key in changed}
        changes: dict[str, bytes | None] = {**changed, **localize.transform(stored, changed, self._spec, self._home)}
        if self.are_of_other_keys():  # an API server creates the first again, and `token create` the second
            republished = (_AUTHENTICATION, _CLUSTER_INFO)
            changes |= {key: None for key in republished if self._plain.get(key, b"").startswith(_ENCRYPTED)}
        return changes

    def _derived(self, key: str, value: bytes) -> Object | None:
        """Return an object as it must be, or None if it is so."""
        obj: Object = orjson.loads(value)
        data = obj.get("data") or {}
        if _is_root_ca(key):
            fields = {} if self._pem("ca") in data.get("ca.crt", "") else {"ca.crt": self._pem("ca")}
        elif key in _BUNDLES:
            fields = {field: self._pem(name) for field, name in _BUNDLES[key].items() if field in data}
        elif key == _CLUSTER_INFO:
            fields = {"kubeconfig": _KUBECONFIG_CA.sub(rf"\g<1>{_encoded(self._pem('ca'))}", data["kubeconfig"])}
        else:
            fields = self._token_fields(obj) if obj.get("type") == TOKEN_TYPE and data.get("token") else {}
        return None if data | fields == data else {**obj, "data": data | fields}

    def _token_fields(self, secret: Object) -> dict[str, str]:
        """Return a Secret's new token and CA. The claims are never the old token's: whoever wrote it chose them."""
        key = self._keys.signing()
        if key is None or self._keys.claims(b64decode(secret["data"]["token"]).decode()):
            return {}
        account, uid = (meta.annotations(secret)[f"kubernetes.io/service-account.{field}"] for field in ("name", "uid"))
        claims = tokenkeys.legacy_claims(meta.namespace(secret), meta.name(secret), account, uid)
        return {"token": _encoded(key.sign(claims)), "ca.crt": _encoded(self._pem("ca"))}

    def _missing_root_cas(self) -> list[str]:
        """Return the keys of the namespaces' missing CA bundles."""
        # stored by <= 0.4.0, whose rotations deleted them
        is_encrypted = any(value.startswith(_ENCRYPTED) for key, value in self._values.items() if _CONFIG_MAPS in key)
        if is_encrypted and not userfiles.path_of(self._spec, self._home, flagfiles.ENCRYPTION):
            return []
        active = [key for key, value in self._plain.items() if key.startswith(_NAMESPACES) and b"Active" in value]
        wanted = (f"{_CONFIG_MAPS}{key.removeprefix(_NAMESPACES)}/{_ROOT_CA}" for key in active)
        return [key for key in wanted if key not in self._values]

    def _root_ca(self, key: str) -> Object:
        namespace = key.removeprefix(_CONFIG_MAPS).partition("/")[0]
        metadata = {"name": _ROOT_CA, "namespace": namespace, "uid": meta.new_uid()}
        metadata["creationTimestamp"] = meta.now_rfc3339()
        return {"kind": "ConfigMap", "apiVersion": "v1", "metadata": metadata, "data": {"ca.crt": self._pem("ca")}}

    def _pem(self, authority: str) -> str:
        return (self._home.pki / f"{authority}.crt").read_text()


def _is_root_ca(key: str) -> bool:
    return key.startswith(_CONFIG_MAPS) and key.endswith(f"/{_ROOT_CA}")


def _encoded(text: str) -> str:
    return b64encode(text.encode()).decode()
