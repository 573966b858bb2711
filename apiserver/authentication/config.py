"""The ``AuthenticationConfiguration`` (``apiserver.config.k8s.io``): its fields, and upstream's rules for them.

It comes from ``--authentication-config``, or else from the ``--oidc-*`` flags, which describe one entry of ``jwt``.
"""

from collections import Counter
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Annotated, Any, Literal, Self
from urllib.parse import urlsplit

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, ValidationError, model_validator
from pydantic.alias_generators import to_camel

from minik8s.api.validation.job_rules import validate_domain_prefixed_path
from minik8s.apiserver.options.identity import IdentityOptions
from minik8s.net.x509.verify import Pool
from minik8s.util.formats import reader

_MESSAGES = dict.fromkeys(("missing", "too_short", "string_too_short"), "Required value")
_MESSAGES |= {"extra_forbidden": "unknown field", "model_type": "must be a mapping"}
_FLAGS_BY_FIELD = {
    "url": "--oidc-issuer-url",
    "audiences": "--oidc-client-id",
    "certificateAuthority": "--oidc-ca-file",
    "claimMappings": "--oidc-username-claim",
    "claimValidationRules": "--oidc-required-claim",
}


def _refuse(condition: object, message: str) -> None:
    if condition:
        raise ValueError(message)


def _refuse_duplicates(field: str, values: Iterable[object]) -> None:
    for value, count in Counter(str(value) for value in values if value).items():
        _refuse(count > 1, f'{field}: Duplicate value: "{value}"')


def _check_url(url: str) -> str:
    parts = urlsplit(url)
    _refuse(url and parts.scheme != "https", "URL scheme must be https")
    _refuse(parts.port == 0, "URL must have a valid port")  # reading it raises ValueError for other invalid ones
    _refuse(parts.username is not None, "URL must not contain a username or password")
    _refuse(parts.query or parts.fragment, "URL must not contain a query or a fragment")
    _refuse(any(character.isspace() for character in url), "URL must not contain white space")
    return url


def _check_authority(pem: str) -> str:
    if pem:
        Pool.from_pem(pem.encode())
    return pem


def _compiled(variable: str, *, is_rule: bool = False) -> BeforeValidator:
    """Return a validator that turns a field into an ``Expression`` over ``variable``, or into None if it is empty."""

    def compile_field(text: object) -> Any:
        _refuse(not isinstance(text, str), "must be a string; put it in quotes")
        if not text:
            return None
        # CEL is large, and may be absent.
        from minik8s.apiserver.authentication.expressions import Expression  # noqa: PLC0415

        return Expression(str(text), variable, is_rule=is_rule)

    return BeforeValidator(compile_field)


NonEmpty = Annotated[str, Field(min_length=1)]


class _Model(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, extra="forbid", strict=True, frozen=True)

    @model_validator(mode="before")
    @classmethod
    def _drop_nulls(cls, data: Any) -> Any:
        """Treat a known field that is null as absent, as Go does."""
        if not isinstance(data, dict):
            return data
        known = {field.alias for field in cls.model_fields.values()}
        return {key: value for key, value in data.items() if value is not None or key not in known}


class Issuer(_Model):
    url: Annotated[NonEmpty, AfterValidator(_check_url)]
    discovery_url: Annotated[str, AfterValidator(_check_url)] = Field("", alias="discoveryURL")
    certificate_authority: Annotated[str, AfterValidator(_check_authority)] = ""
    audiences: list[NonEmpty] = Field(min_length=1)
    audience_match_policy: Literal["", "MatchAny"] = ""
    egress_selector_type: str = ""

    @model_validator(mode="after")
    def _check(self) -> Self:
        _refuse(self.discovery_url.rstrip("/") == self.url.rstrip("/"), "discoveryURL must be different from URL")
        _refuse_duplicates("audiences", self.audiences)
        lacks_policy = len(self.audiences) > 1 and not self.audience_match_policy
        _refuse(lacks_policy, "audienceMatchPolicy must be MatchAny for multiple audiences")
        _refuse(self.egress_selector_type, "egressSelectorType is not supported: leave it out")
        return self


class ClaimOrExpression(_Model):
    claim: str = ""
    expression: Annotated[Any, _compiled("claims")] = None

    @model_validator(mode="after")
    def _check_exclusive(self) -> Self:
        _refuse(self.claim and self.expression, "claim and expression can't both be set")
        return self


class PrefixedClaimOrExpression(ClaimOrExpression):
    prefix: str | None = None

    @model_validator(mode="after")
    def _check(self) -> Self:
        _refuse(self.claim and self.prefix is None, 'prefix is required when claim is set; "" disables prefixing')
        _refuse(self.expression and self.prefix is not None, "prefix may not be specified when expression is set")
        return self


class ClaimRule(ClaimOrExpression):
    expression: Annotated[Any, _compiled("claims", is_rule=True)] = None
    required_value: str = ""
    message: str = ""

    @model_validator(mode="after")
    def _check(self) -> Self:
        _refuse(not (self.claim or self.expression), "claim or expression is required")
        _refuse(self.claim and self.message, "message may not be specified when claim is set")
        _refuse(self.expression and self.required_value, "requiredValue may not be specified when expression is set")
        return self


class UserRule(_Model):
    expression: Annotated[Any, _compiled("user", is_rule=True)]
    message: str = ""

    @model_validator(mode="after")
    def _check(self) -> Self:
        _refuse(not self.expression, "expression is required")
        return self


class ExtraMapping(_Model):
    key: str
    value_expression: Annotated[Any, _compiled("claims")]

    @model_validator(mode="after")
    def _check(self) -> Self:
        is_malformed = validate_domain_prefixed_path(self.key, "key") or self.key != self.key.lower()
        _refuse(is_malformed, 'key must be a domain-prefixed path in lower case (such as "acme.io/foo")')
        is_reserved = f".{self.key.partition('/')[0]}".endswith((".k8s.io", ".kubernetes.io"))
        _refuse(is_reserved, "key: k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use")
        _refuse(not self.value_expression, "valueExpression is required")
        return self


class ClaimMappings(_Model):
    username: PrefixedClaimOrExpression
    groups: PrefixedClaimOrExpression = PrefixedClaimOrExpression()
    uid: ClaimOrExpression = ClaimOrExpression()
    extra: list[ExtraMapping] = []

    @model_validator(mode="after")
    def _check(self) -> Self:
        _refuse(not (self.username.claim or self.username.expression), "username: claim or expression is required")
        _refuse_duplicates("extra", (mapping.key for mapping in self.extra))
        return self


class JwtAuthenticator(_Model):
    issuer: Issuer
    claim_validation_rules: list[ClaimRule] = []
    claim_mappings: ClaimMappings
    user_validation_rules: list[UserRule] = []

    @model_validator(mode="after")
    def _check(self) -> Self:
        rules = self.claim_validation_rules
        _refuse_duplicates("claimValidationRules", (rule.claim or rule.expression for rule in rules))
        _refuse_duplicates("userValidationRules", (rule.expression for rule in self.user_validation_rules))
        username = self.claim_mappings.username.expression
        if username and username.selects("email"):
            extra = [mapping.value_expression for mapping in self.claim_mappings.extra]
            expressions = [username, *extra, *(rule.expression for rule in rules if rule.expression)]
            _refuse(
                not any(expression.selects("email_verified") for expression in expressions),
                "claimMappings.username.expression uses claims.email, so claims.email_verified must be used there, "
                "in claimMappings.extra or in claimValidationRules",
            )
        return self


class AnonymousCondition(_Model):
    path: str = ""


class Anonymous(_Model):
    enabled: bool = False
    conditions: list[AnonymousCondition] = []

    @model_validator(mode="after")
    def _check(self) -> Self:
        _refuse(self.conditions and not self.enabled, "enabled should be set to true when conditions are defined")
        return self


class Configuration(_Model):
    api_version: str = Field(pattern=r"^apiserver\.config\.k8s\.io/(v1|v1beta1|v1alpha1)$")
    kind: Literal["AuthenticationConfiguration"]
    jwt: list[JwtAuthenticator] = Field([], max_length=64)
    anonymous: Anonymous | None = None


def parse(content: bytes, path: str, service_account_issuers: Collection[str]) -> Configuration:
    """Validate the content of the file ``path``. Raises ValueError with one line, which names the first fault."""
    document = reader.document(content, path)
    for line, key, is_merged in document.duplicates:
        _refuse(not is_merged, f'{path}: line {line}: duplicate key "{key}"')
    try:
        configuration = Configuration.model_validate(document.value)
    except ValidationError as error:
        steps, message = _first_fault(error)
        field = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in steps).removeprefix(".")
        raise ValueError(f"{path}: line {document.line_of(*steps)}: {field or 'the document'}: {message}") from None
    issuers = [entry.issuer for entry in configuration.jwt]
    _refuse_duplicates(f"{path}: jwt: issuer.url", (issuer.url for issuer in issuers))
    _refuse_duplicates(f"{path}: jwt: issuer.discoveryURL", (issuer.discovery_url for issuer in issuers))
    for issuer in issuers:
        _refuse(issuer.url in service_account_issuers, f"{path}: jwt: {issuer.url} is also a --service-account-issuer")
    return configuration


def from_flags(options: IdentityOptions) -> JwtAuthenticator:
    """Return the entry that the ``--oidc-*`` flags describe. Raises ValueError, which names the flag."""
    pairs = [pair.split("=", 1) for pair in options.oidc_required_claims]
    _refuse(any(len(pair) < 2 for pair in pairs), "--oidc-required-claim: must have the form key=value")
    try:
        pem = Path(options.oidc_ca_file).read_text(errors="replace") if options.oidc_ca_file else ""
    except OSError as error:
        raise ValueError(f"--oidc-ca-file: {error}") from None
    _refuse(options.oidc_ca_file and not pem, f"--oidc-ca-file: {options.oidc_ca_file} is empty")
    default_prefix = "" if options.oidc_username_claim == "email" else f"{options.oidc_issuer_url}#"
    prefix = options.oidc_username_prefix or default_prefix
    entry = {
        "issuer": {"url": options.oidc_issuer_url, "audiences": [options.oidc_client_id], "certificateAuthority": pem},
        "claimValidationRules": [{"claim": claim, "requiredValue": value} for claim, value in dict(pairs).items()],
        "claimMappings": {
            "username": {"claim": options.oidc_username_claim, "prefix": "" if prefix == "-" else prefix},
            "groups": {"claim": options.oidc_groups_claim, "prefix": options.oidc_groups_prefix},
        },
    }
    try:
        return JwtAuthenticator.model_validate(entry)
    except ValidationError as error:
        steps, message = _first_fault(error)
        flag = next(flag for field, flag in _FLAGS_BY_FIELD.items() if field in steps)
        raise ValueError(f"{flag}: {message}") from None


def _first_fault(error: ValidationError) -> tuple[tuple[int | str, ...], str]:
    """Return a fault's path and message. A misspelt field comes first, since it explains a missing one."""
    fault = min(error.errors(), key=lambda fault: fault["type"] == "missing")
    message = str(fault.get("ctx", {}).get("error") or _MESSAGES.get(fault["type"], fault["msg"]))
    return fault["loc"], message.partition("\n")[0]
