"""Writes encryption configurations."""

import base64
import json

from minik8s.apiserver.encryption import configuration


def key(name, secret=""):
    return {
        "aescbc": {"keys": [{"name": name, "secret": base64.b64encode((secret or name).encode().ljust(32)).decode()}]}
    }


def write_keys(file, *providers, resource="configmaps"):
    entry = {"resources": [resource], "providers": providers}
    file.write_text(json.dumps({"kind": "EncryptionConfiguration", "resources": [entry]}))
    return configuration.read(str(file))
