"""Where the API server is and who we are: kubeconfig files and the service account mounted into a pod."""

import base64
import os
import ssl
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from minik8s.componentbase import jsontext, syscalls
from minik8s.componentbase.tlsfiles import TlsFiles

SERVICE_ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


#: Section of a kubeconfig -> how one of its entries is called inside.
_SECTIONS = {"clusters": "cluster", "contexts": "context", "users": "user"}
_PATHS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")


class ConfigError(Exception):
    """The kubeconfig cannot be used; the text names the file and what is missing."""


class NoKubeconfig(ConfigError):
    """There is none at all."""


class Config(NamedTuple):
    """``ca``, ``cert`` and ``key`` are PEM bytes; empty means not given. ``again`` reads ``files``, where all this is from."""

    server: str
    ca: bytes = b""
    cert: bytes = b""
    key: bytes = b""
    token: str = ""
    token_file: str = ""
    namespace: str = "default"
    tls_server_name: str = ""
    insecure_skip_tls_verify: bool = False
    files: tuple[str, ...] = ()
    again: "Callable[[], Config] | None" = None

    @classmethod
    def load(
        cls, path: str | None = None, context: str | None = None, *, cluster: str = "", user: str = ""
    ) -> "Config":
        """``path``, else the files of ``$KUBECONFIG`` together, else ``~/.kube/config``, else the pod's account.

        ``cluster`` and ``user`` are names of entries that count more than those of the context.
        """
        candidates = [path] if path else os.environ.get("KUBECONFIG", "").split(os.pathsep)
        candidates = [c for c in candidates if c] or [os.path.expanduser("~/.kube/config")]
        found = [c for c in candidates if os.path.exists(c)]
        if found:
            return cls.from_kubeconfig(found, context, cluster=cluster, user=user)
        if path is None and os.path.exists(f"{SERVICE_ACCOUNT}/token"):
            return cls.in_cluster()
        raise NoKubeconfig(
            f"no kubeconfig: {', '.join(candidates)} does not exist (give --kubeconfig or set KUBECONFIG)"
        )

    @classmethod
    def in_cluster(cls) -> "Config":
        host, port = (
            os.environ.get("KUBERNETES_SERVICE_HOST"),
            os.environ.get("KUBERNETES_SERVICE_PORT", "443"),
        )
        if not host:
            raise ConfigError("not inside a cluster: KUBERNETES_SERVICE_HOST is not set")
        if ":" in host:
            host = f"[{host}]"
        return cls(
            server=f"https://{host}:{port}",
            ca=_read(f"{SERVICE_ACCOUNT}/ca.crt"),
            token_file=f"{SERVICE_ACCOUNT}/token",
            namespace=_read(f"{SERVICE_ACCOUNT}/namespace").decode().strip(),
            files=(f"{SERVICE_ACCOUNT}/ca.crt",),
            again=cls.in_cluster,
        )

    @classmethod
    def from_kubeconfig(
        cls, path: str | list[str], context: str | None = None, *, cluster: str = "", user: str = ""
    ) -> "Config":
        """Of several files the first counts that has an entry of the name."""
        paths = [path] if isinstance(path, str) else path
        document, path = merged(paths), ", ".join(paths)
        name = context or document.get("current-context") or ""
        if not (name or (cluster and user)):
            raise ConfigError(f"{path}: current-context is not set")
        chosen = {} if cluster and user and not name else _named(document, "contexts", name, path).get("context") or {}
        where, who = cluster or chosen.get("cluster") or "", user or chosen.get("user")
        server = _named(document, "clusters", where, path).get("cluster") or {}
        account = (_named(document, "users", who, path).get("user") or {}) if who else {}
        if account.get("exec"):
            from minik8s.componentbase.credentials import NoCredentials, from_program

            try:
                account = from_program(account["exec"], server)
            except NoCredentials as error:
                raise ConfigError(str(error)) from None
        if not server.get("server"):
            raise ConfigError(f"{path}: cluster {where!r} names no server")
        return cls(
            server=server["server"].rstrip("/"),
            ca=_material(server, "certificate-authority"),
            cert=_material(account, "client-certificate"),
            key=_material(account, "client-key"),
            token=account.get("token", ""),
            token_file=account.get("tokenFile") or "",
            namespace=chosen.get("namespace") or "default",
            tls_server_name=server.get("tls-server-name", ""),
            insecure_skip_tls_verify=bool(server.get("insecure-skip-tls-verify")),
            files=(*paths, *(one[field] for one in (server, account) for field in _PATHS[:3] if one.get(field))),
            again=partial(cls.from_kubeconfig, paths, context, cluster=cluster, user=user),
        )

    def bearer_token(self) -> str:
        """Read anew each time it is a file: bound tokens are rotated."""
        return _read(self.token_file).decode().strip() if self.token_file else self.token

    def tls(self) -> Callable[[], ssl.SSLContext] | None:
        """For a client that lives long: the context for its next connection, of what the files hold then. None without TLS."""
        if not self.server.startswith("https"):
            return None
        return TlsFiles(self.files, lambda: self._renewed().ssl_context(), self.ssl_context()).context

    def _renewed(self) -> "Config":
        fresh = self.again() if self.again else self
        # Who left the certificate out, to come as somebody else, does not get it back.
        return self._replace(ca=fresh.ca, cert=self.cert and fresh.cert, key=self.key and fresh.key)

    def ssl_context(self) -> ssl.SSLContext:
        """Trusts only the given CA (the system's when none is given) and presents the client certificate."""
        if self.insecure_skip_tls_verify:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        else:
            context = ssl.create_default_context(cadata=self.ca.decode() if self.ca else None)
        if self.cert:
            _load_cert_chain(context, self.cert, self.key)
        return context


def _load_cert_chain(context: ssl.SSLContext, cert: bytes, key: bytes) -> None:
    """``load_cert_chain`` only takes paths, so the key passes through an anonymous file in memory, never the disk."""
    descriptor = syscalls.memfd_create("client-certificate")
    try:
        with open(descriptor, "wb", closefd=False) as file:
            file.write(cert + b"\n" + key)
        context.load_cert_chain(f"/proc/self/fd/{descriptor}")
    finally:
        os.close(descriptor)


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _parsed(path: str) -> Any:
    """JSON, as ours are, is read without loading YAML."""
    try:
        content = _read(path)
    except OSError as error:
        raise ConfigError(f"cannot read {path}: {str(error.strerror).lower()}") from None
    try:
        return jsontext.loads(content)
    except ValueError:
        import yaml
    try:
        return yaml.load(content, Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    except yaml.YAMLError as error:
        raise ConfigError(f"{path} is not YAML: {' '.join(str(error).split())}") from None


def merged(paths: list[str]) -> dict[str, Any]:
    """One document of several files, in which paths are no longer relative to theirs."""
    whole: dict[str, Any] = {section: [] for section in _SECTIONS}
    for path in paths:
        document = _parsed(path) or {}
        if not isinstance(document, dict):
            raise ConfigError(f"{path} is not a kubeconfig: it holds no mapping")
        whole["current-context"] = whole.get("current-context") or document.get("current-context")
        for section, one in _SECTIONS.items():
            had = {entry.get("name") for entry in whole[section]}
            for entry in document.get(section) or []:
                if entry.get("name") not in had:
                    inner = _absolute(entry.get(one) or {}, os.path.dirname(os.path.abspath(path)))
                    whole[section].append({**entry, one: inner})
    return whole


def _absolute(entry: dict[str, Any], folder: str) -> dict[str, Any]:
    return {k: os.path.join(folder, v) if k in _PATHS and v else v for k, v in entry.items()}


def _named(document: dict[str, Any], section: str, name: str, path: str) -> dict[str, Any]:
    for entry in document[section]:
        if entry.get("name") == name:
            return entry
    others = ", ".join(str(entry.get("name")) for entry in document[section])
    raise ConfigError(
        f'{_SECTIONS[section]} "{name}" does not exist in {path}{f"; there is {others}" if others else ""}'
    )


def _material(entry: dict[str, Any], field: str) -> bytes:
    if entry.get(f"{field}-data"):
        return base64.b64decode(entry[f"{field}-data"])
    if entry.get(field):
        try:
            return _read(entry[field])
        except OSError as error:
            raise ConfigError(f"{field} {entry[field]}: {error.strerror}") from None
    return b""
