"""Turns the claims of a verified token into a user, by the mappings and rules of its issuer."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.config import ClaimOrExpression, ClaimRule, JwtAuthenticator, UserRule
from minik8s.apiserver.authentication.user import ANONYMOUS, AUTHENTICATED_GROUP, UNAUTHENTICATED_GROUP, User


def user_of(claims: Object, entry: JwtAuthenticator) -> User:
    """Return the token's user. Raises ValueError if a mapping fails or a rule refuses it."""
    mappings = entry.claim_mappings
    name = (mappings.username.prefix or "") + _string(claims, mappings.username, "username")
    if not name:
        raise ValueError("empty username is not allowed")
    if mappings.username.claim == "email" and claims.get("email_verified", True) is not True:
        raise ValueError("email not verified")
    groups = [(mappings.groups.prefix or "") + group for group in _groups(claims, mappings.groups)]
    uid = _string(claims, mappings.uid, "uid") if mappings.uid.claim or mappings.uid.expression else ""
    extra = {}
    if claims.get("jti") and isinstance(claims["jti"], str):
        extra["authentication.kubernetes.io/credential-id"] = [f"JTI={claims['jti']}"]
    for mapping in mappings.extra:
        if values := [*filter(None, _strings(mapping.value_expression.evaluate(claims), mapping.key))]:
            extra[mapping.key] = values

    for rule in entry.claim_validation_rules:
        if rule.expression:
            _enforce(rule, claims)
        elif rule.claim not in claims:
            raise ValueError(f"required claim {rule.claim} not present in ID token")
        elif claims[rule.claim] != rule.required_value:
            difference = f"Got = {claims[rule.claim]}, want = {rule.required_value}"
            raise ValueError(f"required claim {rule.claim} value does not match. {difference}")
    for user_rule in entry.user_validation_rules:
        _enforce(user_rule, {"username": name, "uid": uid, "groups": groups, "extra": extra})

    if name != ANONYMOUS and {AUTHENTICATED_GROUP, UNAUTHENTICATED_GROUP}.isdisjoint(groups):
        groups.append(AUTHENTICATED_GROUP)
    return User(name, groups, uid, extra)


def _string(claims: Object, mapping: ClaimOrExpression, attribute: str) -> str:
    value = mapping.expression.evaluate(claims) if mapping.expression else claims.get(mapping.claim)
    if not isinstance(value, str):
        raise ValueError(f'parse {attribute} claim "{mapping.expression or mapping.claim}": not present, or no string')
    return value


def _groups(claims: Object, mapping: ClaimOrExpression) -> list[str]:
    if mapping.expression:
        return [*filter(None, _strings(mapping.expression.evaluate(claims), "groups"))]
    return _strings(claims.get(mapping.claim), "groups") if mapping.claim else []


def _strings(value: Any, attribute: str) -> list[str]:
    if value is None:
        return []
    values = value if isinstance(value, list) else [value]
    if not all(isinstance(item, str) for item in values):
        raise ValueError(f"{attribute} must be a string or a list of strings")
    return values


def _enforce(rule: ClaimRule | UserRule, value: Object) -> None:
    if rule.expression.evaluate(value) is not True:
        raise ValueError(f"validation expression '{rule.expression}' failed: {rule.message}")
