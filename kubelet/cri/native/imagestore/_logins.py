"""Finds a registry's login in Docker's ``config.json``, or with the credential helper that it names.

A login has ``username`` and ``password``, or an ``identitytoken``, which is an OAuth 2 refresh token. The helpers'
protocol is that of docker/docker-credential-helpers.
"""

import base64
import logging
from typing import Any

import orjson

from minik8s.componentbase.host import programs

log = logging.getLogger(__name__)

_HUB = "https://index.docker.io/v1/"
_HELPER_SECONDS = 30.0  # a locked keychain waits for a password that nobody will type
_NOT_FOUND = "credentials not found in native keychain"
_TOKEN_USER = "<token>"  # a helper's way to say that the secret is an identity token
_MAX_MESSAGE = 300  # characters


class _HelperError(Exception):
    """A credential helper is missing or has failed."""


def find(config: dict[str, Any], registry: str) -> dict[str, str] | None:
    """Return the login for ``registry``: its helper's, else the file's own. Blocks while the helper runs."""
    server = _HUB if registry == "docker.io" else registry
    helper = (config.get("credHelpers") or {}).get(server, config.get("credsStore"))
    try:
        if helper and (login := _from_helper(f"docker-credential-{helper}", server)):
            return login
    except _HelperError as error:
        log.warning("cannot get the login for %s from docker-credential-%s: %s", registry, helper, error)
    return _from_file(config.get("auths") or {}, registry, server)


def _from_file(auths: dict[str, Any], registry: str, server: str) -> dict[str, str] | None:
    # Older versions of Docker, and some clouds' tools, write a URL as the key.
    urls = [key for key in auths if key.partition("://")[2].partition("/")[0] == registry]
    for key in (registry, *urls, server):
        entry = auths.get(key) or {}
        if token := entry.get("identitytoken"):
            return {"identitytoken": token}
        if encoded := entry.get("auth"):
            user, _, password = base64.b64decode(encoded).decode().partition(":")
            return {"username": user, "password": password}
    return None


def _from_helper(program: str, server: str) -> dict[str, str] | None:
    """Ask a credential helper for a server's login. Return None if it has none. Raises _HelperError."""
    try:
        result = programs.run([program, "get"], stdin=server.encode(), timeout=_HELPER_SECONDS)
    except FileNotFoundError:
        raise _HelperError("it is not on the PATH; install it, or remove it from Docker's config.json") from None
    except OSError as error:
        raise _HelperError(str(error)) from None
    if result.code:
        message = " ".join((result.stdout + result.stderr).decode(errors="replace").split())
        if _NOT_FOUND in message:
            return None
        raise _HelperError(message if result.timed_out else f"exit code {result.code}: {message[:_MAX_MESSAGE]}")
    try:
        fields = orjson.loads(result.stdout)
        user = fields["Username"]
        secret = fields["Secret"]
    except (ValueError, LookupError, TypeError):
        raise _HelperError("its output is not JSON with Username and Secret") from None
    if not secret:
        return None
    return {"identitytoken": secret} if user == _TOKEN_USER else {"username": user, "password": secret}
