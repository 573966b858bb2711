"""Which server a command talks to, and as whom: the kubeconfig, and the flags that count more."""

import sys
import time
from typing import Any

from minik8s.cli.util.flags import Options
from minik8s.componentbase.kubeconfig import Config, ConfigError, server_url
from minik8s.componentbase.kubeconfigfile import InvalidConfig
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.wire import Response

#: From this verbosity on every call is told of, and from this one its answer as well.
CALLS, ANSWERS = 6, 8


def configured(options: Options, path: str | None) -> Config:
    """Raises ConfigError, but not where ``--server`` says enough."""
    cluster, user = options.cluster, options.user
    # `create rolebinding --user` and its like are about somebody else.
    user = user if isinstance(user, str) else ""
    try:
        config = Config.load(path, options.context, cluster=cluster, user=user)
    except ConfigError as error:
        if isinstance(error, InvalidConfig) or not options.server or options.context or cluster or user:
            raise
        config = Config(options.server)
    changed = _identity_flags(options)
    if options.server:
        changed["server"] = server_url(options.server)
    if options.token:
        changed |= {"token": options.token, "token_file": ""}
    if options.tls_server_name:
        changed["tls_server_name"] = options.tls_server_name
    if "insecure-skip-tls-verify" in options.given:
        changed["insecure_skip_tls_verify"] = options.insecure_skip_tls_verify
    files = {"ca": options.certificate_authority, "cert": options.client_certificate, "key": options.client_key}
    for field, name in files.items():
        if name:
            changed[field] = _read(name)
    return config._replace(**changed) if changed else config


def _read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError as error:
        raise ConfigError(f"unable to read {path}: {str(error.strerror).lower()}") from None


def _identity_flags(options: Options) -> dict[str, Any]:
    """The fields of Config that flags replace, each on its own as in kubectl."""
    fields = {"as_user": options.as_, "as_uid": options.as_uid, "as_groups": tuple(options.as_group)}
    if options.username and options.password:
        fields |= {"username": options.username, "password": options.password}
    return {name: value for name, value in fields.items() if value}


def identity(options: Options) -> dict[str, str]:
    """The impersonation and basic authentication headers that the flags alone ask for."""
    return Config("", **_identity_flags(options)).identity_headers()


class VerboseClient(Client):
    """Tells of each call on standard error: ``-v``."""

    verbosity = CALLS

    async def request(self, method: str, path: str, **kwargs: Any) -> Response:
        began, code, content = time.monotonic(), 0, b""
        try:
            response = await super().request(method, path, **kwargs)
            code, content = response.status_code, response.content
            return response
        except ApiError as error:
            code, content = error.code, error.message.encode()
            raise
        finally:
            took = (time.monotonic() - began) * 1000
            print(f"{method} {self.config.server}{path} {code or 'failed'} in {took:.0f} ms", file=sys.stderr)
            if self.verbosity >= ANSWERS:
                print(content.decode(errors="replace"), file=sys.stderr)
