"""Which bootstrap tokens sign ``cluster-info``."""

import base64

from minik8s.api.bootstraptokens import signature
from minik8s.apimachinery.meta import Object
from minik8s.controllers.bootstrap.signer import signed, signing


def token(identity: str, **data: str) -> Object:
    content = {"token-id": identity, "token-secret": "0123456789abcdef", "usage-bootstrap-signing": "true"} | {
        key.replace("_", "-"): value for key, value in data.items()
    }
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in content.items()}
    return {"metadata": {"name": f"bootstrap-token-{identity}"}, "data": encoded}


def test_only_valid_unexpired_signing_tokens_are_used() -> None:
    elsewhere = token("aaaaaa") | {"metadata": {"name": "bootstrap-token-bbbbbb"}}
    secrets = [
        token("good00"),
        token("later0", expiration="1970-01-01T00:01:00Z"),
        token("over00", expiration="1970-01-01T00:00:01Z"),
        token("quiet0", usage_bootstrap_signing="false"),
        token("empty0", token_secret=""),
        elsewhere,
    ]
    assert signing(secrets, 30.0) == dict.fromkeys(("good00", "later0"), "0123456789abcdef")


def test_signatures_are_updated_when_tokens_or_kubeconfig_change() -> None:
    first = signed({"kubeconfig": "a", "jws-kubeconfig-gone00": "x", "note": "stays"}, {"good00": "secret"})
    assert first == {"kubeconfig": "a", "note": "stays", "jws-kubeconfig-good00": signature("a", "good00", "secret")}
    assert signed(first, {"good00": "secret"}) == first
    assert signed({**first, "kubeconfig": "b"}, {"good00": "secret"}) != {**first, "kubeconfig": "b"}
    assert signed({"note": "no kubeconfig yet"}, {"good00": "secret"}) == {"note": "no kubeconfig yet"}
