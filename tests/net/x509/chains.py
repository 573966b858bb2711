"""Generates chains from their descriptions, such as ``leaf:expired root:key-P-384 trust-leaf``.

A description has traits of the leaf, the intermediate CA and the root, and words from ``SHAPES``. The chain has an
intermediate CA if a word mentions one.
"""

import hashlib
import random
from dataclasses import dataclass, replace

from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from tests.net.x509 import traits
from tests.net.x509.issuing import Template, issue, key_pem, private_key

SHAPES = (
    "plain",
    "equal-names",
    "with-intermediate",
    "intermediate-named-like-root",
    "intermediate-not-sent",
    "trust-intermediate",
    "trust-leaf",
    "trust-stranger",
    "trust-namesake",
    "trust-namesake-too",
    "trust-expired-copy-too",
    "self-signed",
    "self-signed trust-leaf",
    "root-sent",
    "root-sent trust-stranger",
)
_COMBINATIONS = (
    "equal-names leaf:no-key-ids",  # what Knative's webhook library makes
    "equal-names leaf:no-key-ids leaf:forged",
    "equal-names leaf:no-key-ids leaf:expired",
    "equal-names leaf:no-key-ids root:key-Ed25519",
    "leaf:version-1 root:version-1 root:key-RSA-2048",
    "leaf:no-key-ids trust-namesake-too",
    "leaf:no-key-ids trust-namesake",
    "leaf:expired trust-leaf",
    "leaf:for-code trust-leaf",
    "root:expired trust-intermediate",
    "root:path-length-0 with-intermediate",
    "root:path-length-0 intermediate-named-like-root",
    "root:permits-domain intermediate:foreign-name",
    "root:permits-domain leaf:foreign-name-too",
    "root:permits-loopback leaf:malformed-name-too",
    "root:permits-domain leaf:wildcard",
    "root:excludes-sibling leaf:wildcard",
    "root:permits-email-domain leaf:email-too",
    "root:excludes-mailbox leaf:email-too",
    "root:permits-uri-domain leaf:uri-too",
    "root:excludes-uri-domain leaf:uri-too",
    "root:permits-domain leaf:urn-too",
    "leaf:requires-policy leaf:policy",
    "intermediate:requires-policy intermediate:policy leaf:policy",
    "intermediate:requires-policy intermediate:policy leaf:other-policy",
    "intermediate:requires-policy intermediate:any-policy leaf:other-policy",
    "intermediate:requires-policy intermediate:policy leaf:any-policy",
    "intermediate:requires-policy intermediate:policy intermediate:inhibits-any-policy leaf:any-policy",
    "intermediate:requires-policy intermediate:policy intermediate:maps-policy leaf:other-policy",
    "intermediate:requires-policy intermediate:policy intermediate:maps-policy leaf:policy",
)
_TRAITS = {
    "leaf": traits.ANYWHERE | traits.LEAF,
    "intermediate": traits.ANYWHERE | traits.ISSUER,
    "root": traits.ANYWHERE | traits.ISSUER,
}


@dataclass(frozen=True)
class Chain:
    """What a peer sends and its key, and the ``bundle`` that is trusted, all in PEM. ``label`` is a DNS label."""

    description: str
    label: str
    sent: str
    key: str
    bundle: str


def descriptions(seed: int = 1, mixtures: int = 80) -> list[str]:
    """Return each shape, each trait in each position, the known combinations, and random mixtures."""
    singles = [f"{position}:{trait}" for position, table in _TRAITS.items() for trait in table]
    choices = random.Random(seed)
    mixed = [" ".join((choices.choice(SHAPES), *choices.sample(singles, 2))) for _ in range(mixtures)]
    return list(dict.fromkeys((*SHAPES, *_COMBINATIONS, *singles, *mixed)))


def generate(description: str) -> Chain:
    """Issue a chain. Its CAs have names of their own, so that one file can hold the bundles of all chains."""
    words = description.split()
    label = "c" + hashlib.sha256(description.encode()).hexdigest()[:8]
    templates = _templates(words, label)
    owners = list(templates)
    issuers = dict(zip(owners, [*owners[1:], "root"], strict=True))
    if "self-signed" in words:
        issuers["leaf"] = "leaf"
    for owner, template in templates.items():
        template.extensions["key_id"] = x509.SubjectKeyIdentifier(owner.encode())
        template.extensions["authority"] = x509.AuthorityKeyIdentifier(issuers[owner].encode(), None, None)
    for position, _, trait in (word.partition(":") for word in words):
        if trait:
            _TRAITS[position][trait](templates[position])

    keys = {owner: private_key(template.key, owner) for owner, template in templates.items()}
    pems = {
        owner: issue(templates[owner], keys[owner], templates[issuer], keys[issuer])
        for owner, issuer in issuers.items()
    }
    sent = pems["leaf"]
    sent += "" if "intermediate-not-sent" in words else pems.get("intermediate", "")
    sent += pems["root"] if "root-sent" in words else ""
    return Chain(description, label, sent, key_pem(keys["leaf"]).decode(), _bundle(words, templates["root"], pems))


def _templates(words: list[str], label: str) -> dict[str, Template]:
    """Return ordinary templates, from the leaf to the root."""
    for_leaves: dict[str, x509.ExtensionType | None] = {
        "basic": x509.BasicConstraints(False, None),
        "key_usage": traits.key_usage(signs=True),
        "usages": x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]),
        "names": x509.SubjectAlternativeName([x509.DNSName(traits.HOST), traits.ADDRESS]),
    }
    for_cas: dict[str, x509.ExtensionType | None] = {
        "basic": x509.BasicConstraints(True, None),
        "key_usage": traits.key_usage(certifies=True),
    }
    root_name = traits.name(f"{label} root")
    templates = {"leaf": Template(root_name if "equal-names" in words else traits.name(f"{label} leaf"), for_leaves)}
    if any("intermediate" in word for word in words):
        subject = root_name if "intermediate-named-like-root" in words else traits.name(f"{label} intermediate")
        templates["intermediate"] = Template(subject, dict(for_cas))
    return templates | {"root": Template(root_name, for_cas)}


def _bundle(words: list[str], root: Template, pems: dict[str, str]) -> str:
    def variant(owner: str, template: Template) -> str:
        key = private_key(root.key, owner)
        return issue(template, key, template, key)

    namesake = replace(root, extensions=root.extensions | {"key_id": x509.SubjectKeyIdentifier(b"namesake")})
    if "trust-stranger" in words:
        return variant("stranger", replace(root, subject=traits.name("stranger")))
    if "trust-namesake" in words:
        return variant("stranger", namesake)
    if "trust-namesake-too" in words:
        return variant("stranger", namesake) + pems["root"]
    if "trust-expired-copy-too" in words:
        return variant("root", replace(root, days=(-3, -1))) + pems["root"]
    return pems[next((owner for owner in pems if f"trust-{owner}" in words), "root")]
