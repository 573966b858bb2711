"""Sample objects, and what a round trip lost of them."""

from pathlib import Path
from typing import Any

import yaml

from tests.apiserver.registry.csrs import request as certificate_request
from tests.apiserver.registry.made import Object
from tests.apiserver.registry.trust import bundle as trust_bundle
from tests.apiserver.registry.trust import request as pod_certificate_request

FOLDER = Path(__file__).parent / "full"
OBJECTS: list[Object] = [
    *(o for file in ("workloads", "others") for o in yaml.safe_load((FOLDER / f"{file}.yaml").read_text())),
    {**certificate_request(expirationSeconds=3600), "metadata": {"name": "full"}},
    trust_bundle(name="a.example:s:full", signerName="a.example/s"),
    {**pod_certificate_request(unverifiedUserAnnotations={"a.example/b": "c"}), "metadata": {"name": "full"}},
    {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "ServiceCIDR",
        "metadata": {"name": "full"},
        "spec": {"cidrs": ["10.200.0.0/24"]},
    },
    {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "IPAddress",
        "metadata": {"name": "10.200.1.1"},
        "spec": {"parentRef": {"resource": "services", "namespace": "nowhere", "name": "x"}},
    },
]


def lost(sent: Any, found: Any, path: str = "") -> list[str]:
    """List the paths of fields that are missing or changed."""
    if isinstance(sent, dict) and isinstance(found, dict):
        return [e for k, v in sent.items() for e in lost(v, found.get(k), f"{path}.{k}")]
    if isinstance(sent, list) and isinstance(found, list) and len(sent) == len(found):
        return [e for i, v in enumerate(sent) for e in lost(v, found[i], f"{path}[{i}]")]
    return [] if sent == found else [path]
