"""Requests from the player's own process, which cost a hundredth of a command."""

import base64
import functools
import http.client
import json
import ssl
import tempfile
from urllib.parse import urlsplit

import yaml

from tests.lives.guarantees import NotYet

CORE = "/api/v1/namespaces/default"


class Refused(NotYet):
    def __init__(self, code, message):
        super().__init__(f"{code} {message}")
        self.code = code


def exchange(connection, method, path, body=None, headers=None):
    """Return the response and its body. Raises NotYet unless it is a success."""
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        content = response.read()
    except (OSError, http.client.HTTPException) as error:
        raise NotYet(f"{method} {path}: {error!r}") from None
    finally:
        connection.close()
    if response.status >= 300:
        raise Refused(response.status, f"{method} {path}: {content[:300].decode(errors='replace')}")
    return response, content


class Client:
    """A context of a kubeconfig, which is given as text."""

    def __init__(self, kubeconfig, context_name=""):
        document = yaml.safe_load(kubeconfig)

        def entry(kind, name):
            return next(each[kind] for each in document[f"{kind}s"] if each["name"] == name)

        context = entry("context", context_name or document["current-context"])
        cluster = entry("cluster", context["cluster"])
        user = entry("user", context["user"])
        self.server = urlsplit(cluster["server"]).netloc
        self.authority = base64.b64decode(cluster["certificate-authority-data"]).decode()
        self.tls = ssl.create_default_context(cadata=self.authority)
        with tempfile.NamedTemporaryFile() as file:
            file.write(b"".join(base64.b64decode(user[f"client-{part}-data"]) for part in ("certificate", "key")))
            file.flush()
            self.tls.load_cert_chain(file.name)

    def request(self, method, path, body=None, content_type="application/json", timeout=15):
        connection = http.client.HTTPSConnection(self.server, context=self.tls, timeout=timeout)
        data = None if body is None else json.dumps(body)
        _, content = exchange(connection, method, path, data, {"Content-Type": content_type})
        return json.loads(content) if content.startswith(b"{") else content

    def get(self, path):
        return self.request("GET", path)

    def find(self, path):
        """Return an object, or None if there is none."""
        try:
            return self.get(path)
        except Refused as error:
            if error.code != 404:
                raise
            return None

    def apply(self, body, timeout=15):
        version = body["apiVersion"]
        prefix = f"/apis/{version}" if "/" in version else f"/api/{version}"
        scope = "" if body["kind"].endswith("Configuration") else "/namespaces/default"
        path = f"{prefix}{scope}/{body['kind'].lower()}s/{body['metadata']['name']}?fieldManager=life&force=true"
        return self.request("PATCH", path, body, "application/apply-patch+yaml", timeout)


_client = functools.cache(Client)


def client_of(kubeconfig):
    """Return a client for what the file holds now."""
    try:
        return _client(kubeconfig.read_text())
    except OSError as error:
        raise NotYet(str(error)) from None
