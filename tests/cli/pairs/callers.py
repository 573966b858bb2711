"""Shows the effect of the global flags: notes with each write who has sent it, and to which address."""

import json
import os
import ssl
from pathlib import Path
from unittest import mock

from minik8s.net.tls import selfsigned

_CLIENTS = ("ann", "bob")


def note(server, headers, connection=None):
    """Tell the server the identity in a request's header pairs, and in its TLS connection."""
    is_tls = isinstance(connection, ssl.SSLSocket)
    telling = ("impersonate-", "authorization", "host") if is_tls else ("impersonate-", "authorization")
    caller = sorted(
        f"{name.lower()}={text.split(':')[0]}" for name, text in headers if name.lower().startswith(telling)
    )
    if is_tls:
        caller += [connection.server_name, (connection.getpeercert() or {}).get("subject")]
    server.caller = {"caller": caller} if caller else {}


def write_kubeconfig(file, clusters, users):
    """Write a kubeconfig with a context for each user. The first is the current one."""
    config = {"apiVersion": "v1", "kind": "Config", "current-context": next(iter(users))}
    config["clusters"] = [{"name": name, "cluster": cluster} for name, cluster in clusters.items()]
    config["users"] = [{"name": name, "user": user} for name, user in users.items()]
    config["contexts"] = [{"name": name, "context": {"cluster": name, "user": name}} for name in users]
    Path(file).write_text(json.dumps(config))


def server_context():
    """Return a TLS context that knows the clients. Its files are made once in the current directory."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    for name in ("server", *_CLIENTS):
        if not os.path.exists(f"{name}.crt"):
            selfsigned.write(f"{name}.crt", f"{name}.key", name, ["localhost", "b.test", "new"], ["127.0.0.1"])
        context.load_verify_locations(f"{name}.crt")
    context.load_cert_chain("server.crt", "server.key")
    context.verify_mode = ssl.CERT_OPTIONAL
    context.sni_callback = lambda connection, name, _: setattr(connection, "server_name", name)
    return context


def with_credentials(port):
    """Return a context manager in which the kubeconfig has several ways to reach and log in to a port with TLS."""
    verified = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "server.crt"}
    clusters = {
        "a": verified,
        "b": verified | {"tls-server-name": "b.test"},
        "c": {"server": f"https://localhost:{port}", "insecure-skip-tls-verify": True},
    }
    users = {
        "a": {"client-certificate": "ann.crt", "client-key": "ann.key"},
        "b": {"token": "old", "as": "joe", "as-groups": ["old"]},
        "c": {"username": "me", "password": "word"},
    }
    write_kubeconfig("secure", clusters, users)
    write_kubeconfig("secure-2", clusters, users | {"a": {"token": "second"}})
    preference = {"apiVersion": "kubectl.config.k8s.io/v1beta1", "kind": "Preference"}
    preference["defaults"] = [{"command": "delete", "options": [{"name": "grace-period", "default": "7"}]}]
    Path("kuberc").write_text(json.dumps(preference))
    return mock.patch.dict(os.environ, KUBECONFIG=os.path.abspath("secure"), TLS_PORT=str(port))
