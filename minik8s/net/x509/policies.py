"""Certificate policies (RFC 5280, section 6.1), for a verifier that accepts any policy.

They matter only if a CA requires an explicit policy. Then the RFC's tree of valid policies must not be empty, and to
know that, it is enough to keep what its deepest level expects of the next certificate.
"""

from collections.abc import Sequence

from minik8s.net.x509.certificate import Certificate

_ANY = "2.5.29.32.0"


def are_valid(chain: Sequence[Certificate]) -> bool:
    """Return whether a chain, given from its leaf to its root, satisfies its policy constraints."""
    if len(chain) == 1:
        return True
    # Each counts the certificates that may still do without a policy, map policies, or use anyPolicy.
    explicit = len(chain)
    mapping = len(chain)
    any_policy = len(chain)
    expected = {_ANY}
    for certificate in reversed(chain[1:-1]):
        is_self_issued = certificate.issuer == certificate.subject
        valid = _valid_policies(certificate, expected, allows_any=any_policy > 0 or is_self_issued)
        mappings = certificate.policy_mappings
        if mapping > 0 and expected and certificate.policies and any(_ANY in pair for pair in mappings):
            return False
        expected = valid - {source for source, _ in mappings}
        if mapping > 0:
            expected |= {target for source, target in mappings if source in valid or _ANY in valid}

        step = 0 if is_self_issued else 1
        explicit = _lower(explicit - step, certificate.require_explicit_policy)
        mapping = _lower(mapping - step, certificate.inhibit_policy_mapping)
        any_policy = _lower(any_policy - step, certificate.inhibit_any_policy)

    leaf = chain[0]
    needs_policy = explicit <= 1 or leaf.require_explicit_policy == 0
    return not needs_policy or bool(_valid_policies(leaf, expected, allows_any=any_policy > 0))


def _valid_policies(certificate: Certificate, expected: set[str], *, allows_any: bool) -> set[str]:
    valid = {policy for policy in certificate.policies if policy != _ANY and (policy in expected or _ANY in expected)}
    return valid | expected if allows_any and _ANY in certificate.policies else valid


def _lower(count: int, limit: int | None) -> int:
    return count if limit is None or limit < 0 else min(count, limit)
