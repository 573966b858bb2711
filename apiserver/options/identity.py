"""The API server's flags for bootstrap tokens, OIDC and the authentication and authorization webhooks."""

from dataclasses import dataclass

from minik8s.componentbase.flags import flag, period, several


@dataclass(frozen=True, kw_only=True)
class IdentityOptions:
    """The flags for external authenticators and authorizers. An empty path means unset; durations are in seconds."""

    enable_bootstrap_token_auth: bool = flag(False, "accept the bootstrap tokens stored as Secrets in kube-system")
    authentication_config: str = flag("", "YAML file with an AuthenticationConfiguration; reloaded when it changes")
    oidc_issuer_url: str = flag("", "https URL of the OpenID Connect provider whose ID tokens are accepted")
    oidc_client_id: str = flag("", "audience that ID tokens must have")
    oidc_ca_file: str = flag("", "CA certificate that verifies the provider (default: the system's CAs)")
    oidc_username_claim: str = flag("sub", "claim that holds the user name")
    oidc_username_prefix: str = flag(
        "", "prefix for user names; - for none (default: the issuer, or none for the email claim)"
    )
    oidc_groups_claim: str = flag("", "claim that holds the user's groups")
    oidc_groups_prefix: str = flag("", "prefix for group names")
    oidc_signing_algs: tuple[str, ...] = several("RS256", "accepted signature algorithms")
    oidc_required_claims: tuple[str, ...] = several(
        "", "key=value claims that ID tokens must have", name="oidc-required-claim"
    )
    authentication_token_webhook_config_file: str = flag("", "kubeconfig of the token authentication webhook")
    authentication_token_webhook_cache_ttl: float = period("2m", "how long to cache the token webhook's responses")
    authentication_token_webhook_version: str = flag("v1beta1", "API version of the TokenReviews sent: v1beta1 or v1")
    authorization_webhook_config_file: str = flag("", "kubeconfig of the authorization webhook")
    authorization_webhook_cache_authorized_ttl: float = period(
        "5m", "how long to cache the authorization webhook's allow decisions"
    )
    authorization_webhook_cache_unauthorized_ttl: float = period(
        "30s", "how long to cache the authorization webhook's deny decisions"
    )
    authorization_webhook_version: str = flag("v1beta1", "API version of the SubjectAccessReviews sent: v1beta1 or v1")
