"""Makes the tokens and files of ``cases.yaml``, and asks a server about them."""

import json
import time
from collections.abc import Iterator
from pathlib import Path

import jwt
import yaml
from cryptography.hazmat.primitives.asymmetric import ec

from tests.apiserver.authentication.identity_server import IdentityServer
from tests.apiserver.conftest import http_client
from tests.apiserver.harness import TOKEN, ApiServer, Pki

ANSWERS = Path(__file__).with_name("answers.txt")
CASES = yaml.safe_load(Path(__file__).with_name("cases.yaml").read_text())
HEADER = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration"}


def recorded() -> dict[str, str]:
    return dict(line.split("\t") for line in ANSWERS.read_text().splitlines())


def configuration(identities: IdentityServer, pki: Pki) -> str:
    entries = []
    for name, entry in CASES["issuers"].items():
        issuer = {"url": f"$URL/{name}", "audiences": ["minik8s"], "certificateAuthority": pki.ca.read_text()}
        entries.append(entry | {"issuer": issuer | entry.get("issuer", {})})
    return yaml.safe_dump(HEADER | {"jwt": entries, "anonymous": CASES["anonymous"]}).replace("$URL", identities.url)


def token(identities: IdentityServer, issuer: str, **changes) -> str:
    claims = {"iss": f"{identities.url}/{issuer}"} | CASES["claims"] | changes
    claims.pop(claims.pop("without", ""), None)
    for name in ("exp", "nbf", "iat"):
        if isinstance(claims.get(name), int | float):
            claims[name] += int(time.time())
    algorithm = claims.pop("alg", "ES256")
    key = {"ES256": identities.key, "HS256": "a secret" * 4, "none": None}.get(algorithm, identities.rsa_key)
    if claims.pop("signer", ""):
        key = ec.generate_private_key(ec.SECP256R1())
    key_id = claims.pop("kid", "one" if algorithm == "ES256" else "rsa")
    return jwt.PyJWS().encode(
        json.dumps(claims).encode(),
        key and jwt.Key.load(key, algorithm),
        algorithm,
        {"kid": key_id} if key_id else None,
    )


async def review(client, bearer: str) -> str:
    """Return a token's user as JSON, or ``refused``."""
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": bearer}}
    path = "/apis/authentication.k8s.io/v1/tokenreviews"
    response = await client.post(path, json=body, headers={"authorization": f"Bearer {TOKEN}"})
    status = response.raise_for_status().json()["status"]
    return json.dumps(status["user"], sort_keys=True) if status.get("authenticated") else "refused"


async def ask(server: ApiServer, identities: IdentityServer) -> dict[str, str]:
    """Return the answers of a server that has ``configuration``: a status code, and for a token also its review."""
    answers = {}
    async with http_client(server) as client:
        for path in CASES["paths"]:
            answers[f"anonymous {path}"] = str((await client.get(path)).status_code)
        for issuer, lines in CASES["tokens"].items():
            for changes in lines:
                bearer = token(identities, issuer, **changes)
                code = (await client.get("/version", headers={"authorization": f"Bearer {bearer}"})).status_code
                answers[f"token {issuer} {json.dumps(changes)}"] = f"{code} {await review(client, bearer)}"
    return answers


def files(url: str) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each file."""
    for section, lines in CASES["files"].items():
        for changes in lines:
            mappings = {"username": {"claim": "sub", "prefix": ""}}
            entry = {"issuer": {"url": "$URL", "audiences": ["a"]}, "claimMappings": mappings}
            document = HEADER | {"jwt": [entry]}
            appended = changes if isinstance(changes, str) else ""
            if not appended:
                {"document": document, "entry": entry, **entry}[section].update(changes)
            yield f"file {section} {json.dumps(changes)}", yaml.safe_dump(document).replace("$URL", url) + appended
