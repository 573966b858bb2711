"""Builds the optional token authenticators in upstream's order: bootstrap tokens, OIDC and webhook."""

from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.authentication.bootstraptoken import BootstrapTokens
from minik8s.apiserver.authentication.tokenwebhook import TokenWebhook
from minik8s.apiserver.authentication.user import TokenAuthenticator
from minik8s.apiserver.cacher import Cacher
from minik8s.apiserver.options import Options
from minik8s.apiserver.webhooks.generic import GenericWebhook

_WEBHOOK = "--authentication-token-webhook-config-file"


def optional_authenticators(options: Options, cacher: Cacher) -> list[TokenAuthenticator]:
    """Return the token authenticators that the flags enable. Raises ValueError for invalid options."""
    authenticators: list[TokenAuthenticator] = []
    if options.enable_bootstrap_token_auth:
        secrets = lookup("", "v1", "secrets")
        assert secrets is not None, "secrets are a row of the resource table"
        authenticators.append(BootstrapTokens(cacher.cache(secrets)))
    if options.oidc_issuer_url or options.authentication_config:
        from minik8s.apiserver.authentication.oidc import OpenIdTokens  # noqa: PLC0415

        oidc = OpenIdTokens(options, options.service_account_issuers)
        if options.authentication_config:
            oidc.start_reloading()
        authenticators.append(oidc)
    if options.authentication_token_webhook_config_file:
        webhook = GenericWebhook(_WEBHOOK, options.authentication_token_webhook_config_file)
        version = options.authentication_token_webhook_version
        cache_ttl = options.authentication_token_webhook_cache_ttl
        authenticators.append(TokenWebhook(webhook, version, cache_ttl))
    return authenticators


def anonymous_access(options: Options, authenticators: list[TokenAuthenticator]) -> bool | frozenset[str]:
    """Return whether requests without credentials are accepted, or the only paths at which they are."""
    if not options.authentication_config:
        return options.anonymous_auth
    from minik8s.apiserver.authentication.oidc import OpenIdTokens  # noqa: PLC0415

    [anonymous] = (each.anonymous for each in authenticators if isinstance(each, OpenIdTokens))
    if anonymous is None:
        return options.anonymous_auth
    if "anonymous_auth" in options.given:
        raise ValueError("--anonymous-auth cannot be set when the file of --authentication-config has anonymous")
    return frozenset(condition.path for condition in anonymous.conditions) or anonymous.enabled
