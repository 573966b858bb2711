"""The API server's flags for bootstrap tokens, OIDC and the authentication and authorization webhooks."""

from dataclasses import dataclass

from minik8s.componentbase.flags import flag, period, several


@dataclass(frozen=True, kw_only=True)
class IdentityOptions:
    """The flags for external authenticators and authorizers. An empty path means unset; durations are in seconds."""

    enable_bootstrap_token_auth: bool = flag(False, "know the bootstrap tokens that are Secrets in kube-system")
    oidc_issuer_url: str = flag("", "the OpenID Connect provider whose ID tokens count, with https")
    oidc_client_id: str = flag("", "what its tokens have to be for: their audience")
    oidc_ca_file: str = flag("", "CA of the provider's certificate; else the machine's")
    oidc_username_claim: str = flag("sub", "the claim with the user's name")
    oidc_username_prefix: str = flag("", "what names get in front, - for nothing; else the issuer, but for emails")
    oidc_groups_claim: str = flag("", "the claim with the user's groups")
    oidc_groups_prefix: str = flag("", "what groups get in front")
    oidc_signing_algs: tuple[str, ...] = several("RS256", "algorithms of signatures that count")
    oidc_required_claims: tuple[str, ...] = several("", "key=value that tokens must have", name="oidc-required-claim")
    authentication_token_webhook_config_file: str = flag("", "kubeconfig of a server that is asked about tokens")
    authentication_token_webhook_cache_ttl: float = period("2m", "how long its answers count")
    authentication_token_webhook_version: str = flag(
        "v1beta1", "version of the TokenReview that it gets, v1beta1 or v1"
    )
    authorization_webhook_config_file: str = flag("", "kubeconfig of a server that is asked what users may")
    authorization_webhook_cache_authorized_ttl: float = period("5m", "how long its permissions count")
    authorization_webhook_cache_unauthorized_ttl: float = period("30s", "how long its refusals count")
    authorization_webhook_version: str = flag(
        "v1beta1", "version of the SubjectAccessReview that it gets, v1beta1 or v1"
    )
