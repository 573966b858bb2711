"""Builds the optional token authenticators in upstream's order: bootstrap tokens, OIDC and webhook."""

from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.authentication.user import TokenAuthenticator
from minik8s.apiserver.cacher import Cacher
from minik8s.apiserver.options import Options

_WEBHOOK = "--authentication-token-webhook-config-file"


def optional_authenticators(options: Options, cacher: Cacher) -> list[TokenAuthenticator]:
    """Return the token authenticators that the flags enable. Raises ValueError for invalid options."""
    authenticators: list[TokenAuthenticator] = []
    if options.enable_bootstrap_token_auth:
        from minik8s.apiserver.authentication.bootstraptoken import BootstrapTokens

        secrets = lookup("", "v1", "secrets")
        assert secrets is not None, "secrets are a row of the resource table"
        authenticators.append(BootstrapTokens(cacher.cache(secrets)))
    if options.oidc_issuer_url:
        from minik8s.apiserver.authentication.oidc import OpenIdTokens

        authenticators.append(OpenIdTokens(options))
    if options.authentication_token_webhook_config_file:
        from minik8s.apiserver.authentication.tokenwebhook import TokenWebhook
        from minik8s.apiserver.webhooks.generic import GenericWebhook

        webhook = GenericWebhook(_WEBHOOK, options.authentication_token_webhook_config_file)
        version = options.authentication_token_webhook_version
        cache_ttl = options.authentication_token_webhook_cache_ttl
        authenticators.append(TokenWebhook(webhook, version, cache_ttl))
    return authenticators
