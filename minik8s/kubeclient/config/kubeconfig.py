"""A client's server address and credentials, from kubeconfig files or a pod's service account. Upstream:
``rest.Config`` and ``clientcmd``.
"""

import base64
import os
import ssl
from collections.abc import Callable, Iterable
from functools import partial
from itertools import product
from typing import Any, NamedTuple
from urllib.parse import quote, urlsplit

from minik8s.kubeclient.config.kubeconfigfile import ConfigError, InvalidConfig, merged
from minik8s.net.tls.tlsfiles import TlsFiles
from minik8s.util.formats import reader
from minik8s.util.host import system
from minik8s.util.world import current_world

SERVICE_ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
_MAX_DNS_LABEL = 63
_NOT_FOUND = {
    "contexts": "context was not found for specified context: {}",
    "clusters": 'no server found for cluster "{}"',
    "users": 'auth info "{}" does not exist',
}
_EXEC_GROUP = "client.authentication.k8s.io"
_CREDENTIALS = ("token", "tokenFile", "username", "client-certificate", "client-certificate-data")
type Verifying = Callable[[bytes], ssl.SSLContext]


class NoKubeconfig(ConfigError):
    """No kubeconfig file and no in-cluster configuration was found."""


class Config(NamedTuple):
    """The settings for connecting to an API server.

    ``ca``, ``cert`` and ``key`` are PEM bytes, empty if unset. ``files`` lists the files that the settings were read
    from. ``again`` is a function that reads those files again and returns a new Config, to pick up renewed
    certificates.
    """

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
    again: Callable[[], Config] | None = None
    proxy_url: str = ""
    username: str = ""
    password: str = ""
    as_user: str = ""
    as_uid: str = ""
    as_groups: tuple[str, ...] = ()
    as_user_extra: tuple[tuple[str, tuple[str, ...]], ...] = ()

    @classmethod
    def load(
        cls,
        path: str | None = None,
        context: str | None = None,
        *,
        cluster: str = "",
        user: str = "",
        server: str = "",
        may_exec: Callable[[str], bool] | None = None,
    ) -> Config:
        """Load the first of: ``path``, the merged files of ``$KUBECONFIG``, ``~/.kube/config``, the pod's service
        account.

        ``cluster`` and ``user`` name entries that override those of the context, and ``server`` overrides the
        address. As in client-go, a server with plain HTTP gets no credentials. ``may_exec`` is asked before a
        credential plugin runs, with its command.
        """
        candidates = [path] if path else os.environ.get("KUBECONFIG", "").split(os.pathsep)
        candidates = [file for file in candidates if file] or [os.path.expanduser("~/.kube/config")]
        existing = [file for file in candidates if os.path.exists(file)]
        if existing:
            return cls.from_kubeconfig(existing, context, cluster=cluster, user=user, server=server, may_exec=may_exec)
        if path is None and os.path.exists(f"{SERVICE_ACCOUNT}/token"):
            config = cls.in_cluster()
            url = server_url(server or config.server)
            return config._replace(server=url, token_file=config.token_file if _is_tls(url) else "")
        if path:
            raise NoKubeconfig(f"no kubeconfig: {path}: no such file or directory")
        raise NoKubeconfig(
            f"no kubeconfig: {', '.join(candidates)} does not exist (give --kubeconfig or set KUBECONFIG)"
        )

    @classmethod
    def in_cluster(cls) -> Config:
        """Return the settings of this pod's service account. Raises ConfigError outside a pod."""
        host = os.environ.get("KUBERNETES_SERVICE_HOST")
        port = os.environ.get("KUBERNETES_SERVICE_PORT", "443")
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
        cls,
        path: str | list[str],
        context: str | None = None,
        *,
        cluster: str = "",
        user: str = "",
        server: str = "",
        may_exec: Callable[[str], bool] | None = None,
    ) -> Config:
        """Build a Config from kubeconfig files. If several define the same name, the first wins."""
        override = server_url(server) if server else ""
        paths = [path] if isinstance(path, str) else path
        source = ", ".join(paths)
        cluster_entry, user_entry, namespace = _select(merged(paths), source, context, cluster, user, override)
        try:
            ca = _material(cluster_entry, "certificate-authority")
            has_login = any(map(user_entry.get, (*_CREDENTIALS, "exec")))
            endpoint = _endpoint(cluster_entry, has_ca=bool(ca), has_login=has_login)
            endpoint["server"] = override or endpoint["server"]
            is_confidential = _is_tls(endpoint["server"]) or current_world().has_private_network
            login = _login(user_entry, cluster_entry, may_exec) if is_confidential else {}
        except InvalidConfig as error:
            raise InvalidConfig(f"{source}: {error}") from None

        certificate_files = (
            cluster_entry.get("certificate-authority"),
            user_entry.get("client-certificate"),
            user_entry.get("client-key"),
        )
        return cls(
            ca=ca,
            namespace=namespace,
            files=(*paths, *filter(None, certificate_files)),
            again=partial(
                cls.from_kubeconfig, paths, context, cluster=cluster, user=user, server=server, may_exec=may_exec
            ),
            **endpoint,
            **login,
            **_impersonation(user_entry),
        )

    def bearer_token(self) -> str:
        """Return the bearer token. A token file is read on every call, because bound tokens are rotated."""
        token = _read(self.token_file).decode("utf-8-sig", "replace").strip() if self.token_file else self.token
        if token and not (token.isascii() and token.isprintable()):
            if self.token_file:
                raise self._invalid(f"the token in {self.token_file} must be one line of ASCII")
            raise self._invalid("the token must be one line of ASCII (a YAML block needs |- to drop its final newline)")
        return token

    def identity_headers(self) -> dict[str, str]:
        """Return the headers for impersonation and basic authentication. Values are UTF-8 bytes decoded as Latin-1."""
        if not self.as_user and (self.as_uid or self.as_groups or self.as_user_extra):
            raise self._invalid("as-uid, as-groups or as-user-extra without impersonating a user: set as, or --as")
        headers = {"impersonate-user": self.as_user, "impersonate-uid": self.as_uid}
        headers |= _repeated("impersonate-group", "", self.as_groups)
        for key, values in self.as_user_extra:
            headers |= _repeated("impersonate-extra-", quote(key, safe=""), values)
        if self.username or self.password:
            login = f"{self.username}:{self.password}".encode(errors="surrogateescape")
            headers["authorization"] = f"Basic {base64.b64encode(login).decode()}"
        for name, value in headers.items():
            if any(character < " " or character == "\x7f" for character in value):
                raise self._invalid(f"{value!r} cannot be sent as {name.lower()}: it has a control character")
        return {name: text.encode(errors="surrogateescape").decode("latin-1") for name, text in headers.items() if text}

    def _invalid(self, cause: str) -> InvalidConfig:
        return InvalidConfig(f"{self.files[0]}: {cause}" if self.files else cause)

    def tls(self, verifying: Verifying | None = None) -> Callable[[], ssl.SSLContext] | None:
        """Return a factory of TLS contexts that picks up renewed certificate files, or None for plain HTTP."""
        if not _is_tls(self.server):
            return None
        return TlsFiles(self.files, lambda: self._renewed().ssl_context(verifying), self.ssl_context(verifying)).context

    def _renewed(self) -> Config:
        fresh = self.again() if self.again else self
        # A certificate that the caller removed, to use another identity, must stay removed.
        return self._replace(ca=fresh.ca, cert=self.cert and fresh.cert, key=self.key and fresh.key)

    def ssl_context(self, verifying: Verifying | None = None) -> ssl.SSLContext:
        """Build a TLS context that trusts only ``ca``, or else the system's CAs, and presents ``cert``.

        OpenSSL verifies the server, unless ``verifying`` makes another context from ``ca``.
        """
        context = verifying(self.ca) if verifying and not self.insecure_skip_tls_verify else self._verifying_context()
        if self.cert:
            self._add_client_certificate(context)
        return context

    def _verifying_context(self) -> ssl.SSLContext:
        if self.insecure_skip_tls_verify:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            return context
        if not self.ca:
            from minik8s.net.tls import truststore  # noqa: PLC0415

            try:
                return truststore.client_context()
            except OSError as error:
                raise ConfigError(str(error)) from None

        pem = self.ca.decode("ascii", "ignore") or " "  # comments between certificates may be in any language
        try:
            context = ssl.create_default_context(cadata=pem)
        except ssl.SSLError, ValueError:
            cause = _not_pem(self.ca, "certificate-authority")
            raise self._invalid(f"unable to load root certificates: {cause}") from None
        # Python 3.13 turned this on. Unlike Go, it rejects certificates without a key usage or an authority key id.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # as in Go, ``ca`` may be an intermediate CA
        return context

    def _add_client_certificate(self, context: ssl.SSLContext) -> None:
        try:
            _load_cert_chain(context, self.cert, self.key)
        except ssl.SSLError as error:
            if error.reason == "KEY_VALUES_MISMATCH":
                raise self._invalid("client-key does not match client-certificate") from None
            if b"BEGIN CERTIFICATE" not in self.cert:
                raise self._invalid(_not_pem(self.cert, "client-certificate")) from None
            cause = "client-certificate and client-key must be a PEM certificate and its unencrypted key"
            raise self._invalid(f"{cause} ({error.reason or 'not PEM'})") from None


def server_url(text: str, *, secure: bool = False) -> str:
    """Validate a server URL and return it normalized.

    As in kubectl, a URL without a scheme means plain HTTP. If ``secure`` is set, a missing scheme raises
    InvalidConfig instead.
    """
    if "://" not in text and secure:
        raise InvalidConfig(f"server {text!r} has no scheme, which means plain HTTP: write https://{text}")
    url = (text if "://" in text else f"http://{text}").rstrip("/")
    if (scheme := _scheme(url)) not in ("http", "https"):
        raise InvalidConfig(f"server {text!r} is not a URL such as https://host:port")
    return scheme + url[len(scheme) :]


def _is_tls(url: str) -> bool:
    return url.startswith("https://")


def _scheme(url: str) -> str:
    """Return a URL's scheme, or an empty string if its host or port is invalid."""
    try:
        parts = urlsplit(url)
        if parts.port == 0:
            return ""
    except ValueError:
        return ""
    labels = (parts.hostname or "").removesuffix(".").split(".")
    has_valid_labels = all(0 < len(label) <= _MAX_DNS_LABEL for label in labels)
    has_valid_characters = url.isprintable() and parts.netloc.isascii() and " " not in parts.netloc
    return parts.scheme if has_valid_labels and has_valid_characters else ""


def _proxy_url(url: str) -> str:
    if url and _scheme(url) not in ("http", "socks5"):
        without_password = "/".join(part.rpartition("@")[2] for part in url.split("/"))
        raise InvalidConfig(
            f"proxy-url {without_password!r} is not supported: use http://host:port or socks5://host:port"
        )
    return url


def _select(
    document: dict[str, Any], source: str, context: str | None, cluster: str, user: str, server: str
) -> tuple[dict[str, Any], dict[str, Any], str]:
    """Return the cluster entry, user entry and namespace of a context. ``cluster`` and ``user`` override its own."""
    context_name = context or document.get("current-context")
    if context_name:
        context_entry = _named(document, "contexts", context_name, source).get("context") or {}
    elif cluster and user:
        context_entry = {}
    else:
        raise ConfigError(f"{source}: current-context is not set")

    cluster_name = cluster or context_entry.get("cluster") or ""
    cluster_entry = _named(document, "clusters", cluster_name, source).get("cluster") or {}
    user_entry: dict[str, Any] = {}
    if user_name := user or context_entry.get("user"):
        user_entry = _named(document, "users", user_name, source).get("user") or {}
    cluster_entry = {**cluster_entry, "server": cluster_entry.get("server") or server}
    if not cluster_entry["server"]:
        raise ConfigError(f"{source}: cluster {cluster_name!r} names no server")
    return cluster_entry, user_entry, context_entry.get("namespace") or "default"


def _endpoint(cluster: dict[str, Any], *, has_ca: bool, has_login: bool) -> dict[str, Any]:
    """Return Config's fields that say how to reach a kubeconfig cluster."""
    skip_verify = bool(cluster.get("insecure-skip-tls-verify"))
    if has_ca and skip_verify:
        raise InvalidConfig("a certificate-authority cannot be combined with insecure-skip-tls-verify")
    url = server_url(cluster["server"], secure=has_ca or skip_verify or has_login)
    proxy_url = _proxy_url(cluster.get("proxy-url") or "")
    tls_name = cluster.get("tls-server-name") or ""
    may_be_ipv6 = ":" in tls_name
    if tls_name and not may_be_ipv6 and not _scheme(f"https://{tls_name}"):
        raise InvalidConfig(f"tls-server-name {tls_name!r} is not a host name")
    return {"server": url, "proxy_url": proxy_url, "tls_server_name": tls_name, "insecure_skip_tls_verify": skip_verify}


def _impersonation(user: dict[str, Any]) -> dict[str, Any]:
    """Return Config's impersonation fields for a kubeconfig user."""
    extra = user.get("as-user-extra") or {}
    return {
        "as_user": user.get("as") or "",
        "as_uid": user.get("as-uid") or "",
        "as_groups": tuple(user.get("as-groups") or ()),
        "as_user_extra": tuple((key, tuple(values or ())) for key, values in extra.items()),
    }


def _login(user: dict[str, Any], cluster: dict[str, Any], may_exec: Callable[[str], bool] | None) -> dict[str, Any]:
    """Return Config's credential fields for a kubeconfig user. As in client-go, ``exec`` runs only if there are no
    other credentials.
    """
    if user.get("auth-provider"):
        name = user["auth-provider"].get("name")
        raise InvalidConfig(f"auth-provider {name!r} is not supported: use an exec plugin (for oidc, kubelogin)")
    if user.get("token") and (user.get("username") or user.get("password")):
        raise InvalidConfig("a user may have a token or a username and password, not both")
    if user.get("exec"):
        _check_interactive_mode(user["exec"])
    needs_plugin = user.get("exec") and not any(map(user.get, _CREDENTIALS))
    if needs_plugin and (may_exec is None or may_exec(user["exec"].get("command") or "")):
        from minik8s.kubeclient.config.execplugin import ExecPluginError, run_exec_plugin  # noqa: PLC0415

        ca = base64.b64encode(_material(cluster, "certificate-authority")).decode()
        try:
            user = run_exec_plugin(user["exec"], {**cluster, "certificate-authority-data": ca})
        except ExecPluginError as error:
            raise ConfigError(str(error)) from None
    login: dict[str, Any] = {field: user.get(field) or "" for field in ("token", "username", "password")}
    login |= {"cert": _material(user, "client-certificate"), "key": _material(user, "client-key")}
    if login["cert"] and not login["key"] and b"PRIVATE KEY" not in login["cert"]:
        raise InvalidConfig("client-certificate needs client-key or client-key-data")
    if user.get("tokenFile") and (not login["token"] or os.path.isfile(user["tokenFile"])):
        _file(user, "tokenFile")  # fail now if it is unreadable
        login["token_file"] = user["tokenFile"]
    return login


def _check_interactive_mode(plugin: dict[str, Any]) -> None:
    """Raise InvalidConfig unless the plugin says whether it may use the terminal. Before ``v1`` that is optional."""
    mode = plugin.get("interactiveMode")
    is_optional = plugin.get("apiVersion") in (f"{_EXEC_GROUP}/v1beta1", f"{_EXEC_GROUP}/v1alpha1")
    remedy = "set it to Never, IfAvailable or Always in the user's exec section"
    if not mode and not is_optional:
        raise InvalidConfig(f"interactiveMode must be specified to use exec authentication plugin: {remedy}")
    if mode and mode not in ("Never", "IfAvailable", "Always"):
        raise InvalidConfig(f"invalid interactiveMode {mode!r}: {remedy}")


def _repeated(name: str, suffix: str, values: Iterable[str]) -> dict[str, str]:
    """Return a dict that sends the header ``name + suffix`` once for each value.

    Header names are case-insensitive, so each entry spells ``name`` in a different letter case to get a distinct
    key.
    """
    spellings = product(*(dict.fromkeys((letter, letter.upper())) for letter in name))
    return {"".join(spelling) + suffix: value for value, spelling in zip(values, spellings, strict=False)}


def _not_pem(data: bytes, field: str) -> str:
    if base64.b64encode(data) in (b"DATA+OMITTED", b"REDACTED"):
        return f"{field}-data was redacted by 'config view'; export the kubeconfig with 'config view --raw'"
    return f"{field} holds no PEM certificate"


def _load_cert_chain(context: ssl.SSLContext, cert: bytes, key: bytes) -> None:
    """Load a certificate and key from bytes."""
    with system.secret_file(cert + b"\n" + key) as path:
        context.load_cert_chain(path, password=b"")


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _named(document: dict[str, Any], section: str, name: str, path: str) -> dict[str, Any]:
    for entry in document[section]:
        if entry.get("name") == name:
            return entry
    others = ", ".join(str(entry.get("name")) for entry in document[section])
    hint = f"; there is {others}" if others else ""
    raise ConfigError(f"{_NOT_FOUND[section].format(name)} in {path}{hint}")


def _material(entry: dict[str, Any], field: str) -> bytes:
    """Read a certificate or key, from ``FIELD-data`` or from the file that ``FIELD`` names."""
    inline = entry.get(f"{field}-data")
    if inline and entry.get(field):
        raise InvalidConfig(f"{field} and {field}-data are both set; keep one")
    if not inline:
        return _file(entry, field) if entry.get(field) else b""
    try:
        return base64.b64decode("".join(inline.split()), validate=True)
    except ValueError:
        raise InvalidConfig(f"{field}-data is not valid base64") from None


def _file(entry: dict[str, Any], field: str) -> bytes:
    try:
        return reader.read_bytes(entry[field])
    except reader.ReadError as error:
        raise InvalidConfig(f"{field} {error}") from None
