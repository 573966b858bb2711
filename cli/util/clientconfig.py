"""Builds the client configuration from the kubeconfig and the flags that override it. Upstream: ``ConfigFlags``."""

import sys
import time
from collections.abc import AsyncIterator
from typing import Any, override
from urllib.parse import urlencode

from minik8s.apimachinery.release import VERSION
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError
from minik8s.kubeclient.config.kubeconfig import Config, server_url
from minik8s.kubeclient.config.kubeconfigfile import ConfigError, InvalidConfig
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.transport.wire import Response

#: The ``-v`` levels from which requests, and also response bodies, are logged.
REQUEST_LOG_LEVEL = 6
RESPONSE_LOG_LEVEL = 8


def load_config(options: GlobalOptions, path: str | None, context: str = "") -> Config:
    """Load the kubeconfig and apply the connection flags. Raises ConfigError, unless ``--server`` makes a kubeconfig
    unnecessary. As in kubectl, a server with plain HTTP gets no credentials, not even those of the flags.

    ``context`` is the default of ``--context``.
    """
    cluster = options.cluster
    user = options.user
    ran_plugin = False

    def may_exec(program: str) -> bool:
        nonlocal ran_plugin
        ran_plugin = _may_exec(options, program)
        return ran_plugin

    try:
        config = Config.load(
            path, options.context or context, cluster=cluster, user=user, server=options.server or "", may_exec=may_exec
        )
    except ConfigError as error:
        needs_kubeconfig = not options.server or options.context or cluster or user or ran_plugin
        if needs_kubeconfig or isinstance(error, InvalidConfig):
            raise
        config = Config(server_url(options.server))
    overrides = identity_flags(options)
    if options.token:
        overrides |= {"token": options.token, "token_file": ""}
    if options.tls_server_name:
        overrides["tls_server_name"] = options.tls_server_name
    if options.certificate_authority and options.insecure_skip_tls_verify:
        raise CliError("--certificate-authority cannot be used with --insecure-skip-tls-verify, which would ignore it")
    if options.certificate_authority or "insecure-skip-tls-verify" in options.given:
        overrides["insecure_skip_tls_verify"] = options.insecure_skip_tls_verify
    files = {"ca": options.certificate_authority, "cert": options.client_certificate, "key": options.client_key}
    for field, name in files.items():
        if name:
            overrides[field] = _read(name)
    if not config.server.startswith("https://"):
        overrides |= {"token": "", "username": "", "password": ""}
    config = config._replace(**overrides)
    has_two_logins = (config.token or config.token_file) and (config.username or config.password)
    if has_two_logins and (options.token or options.username or options.password):
        raise CliError(
            "more than one authentication method: the flags and the kubeconfig's user give both a token and a username "
            "or password; leave one out, or choose another --user"
        )
    return config


def _may_exec(options: GlobalOptions, program: str) -> bool:
    """Return whether the flags leave the credentials to a plugin. Raises CliError if the kuberc forbids that one."""
    if options.token or options.username or options.client_certificate:
        return False
    if options.preference:
        from minik8s.cli.util.kuberc import check_credential_plugin  # noqa: PLC0415

        check_credential_plugin(options.preference, program)
    return True


async def check_server_version(client: Client) -> None:
    """Raise CliError unless the server has the Kubernetes version that mk8s implements."""
    version = (await client.json("GET", "/version"))["gitVersion"]
    if version.partition("+")[0] != VERSION:
        raise CliError(f"server version ({version}) differs from client version ({VERSION})")


def _read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError as error:
        raise ConfigError(f"unable to read {path}: {str(error.strerror).lower()}") from None


def identity_flags(options: GlobalOptions) -> dict[str, Any]:
    """Return the client Config fields set by ``--as``, the ``--as-*`` flags, ``--username`` and ``--password``.

    As in kubectl, each flag overrides only its own field of the kubeconfig.
    """
    extra: dict[str, tuple[str, ...]] = {}
    for text in options.as_user_extra:
        key, equals, value = text.partition("=")
        if not (key and equals):
            raise CliError(f'invalid --as-user-extra "{text}": write KEY=VALUE')
        extra[key] = (*extra.get(key, ()), value)
    fields: dict[str, Any] = {"as_user_extra": tuple(extra.items())}
    fields |= {"as_user": options.as_, "as_uid": options.as_uid, "as_groups": tuple(options.as_group)}
    fields |= {"username": options.username, "password": options.password}
    return {name: value for name, value in fields.items() if value}


class VerboseClient(Client):
    """A client that logs each request to standard error, for ``-v``."""

    verbosity = REQUEST_LOG_LEVEL

    @override
    async def request(self, method: str, path: str, **kwargs: Any) -> Response:
        from http import HTTPStatus  # noqa: PLC0415

        request = self._describe(method, path, kwargs.get("params"))
        if self.verbosity > REQUEST_LOG_LEVEL:
            accept = (kwargs.get("headers") or {}).get("accept", "application/json")
            print(f'"Request" {request} accept="{accept}"', file=sys.stderr)
        began = time.monotonic()
        code = 0
        content = b""
        try:
            response = await super().request(method, path, **kwargs)
            code = response.status_code
            content = response.content
            return response
        except ApiError as error:
            code = error.code
            content = error.message.encode()
            raise
        finally:
            milliseconds = (time.monotonic() - began) * 1000
            status = next((f"{code} {known.phrase}" for known in HTTPStatus if known == code), code or "")
            print(f'"Response" {request} status="{status}" milliseconds={milliseconds:.0f}', file=sys.stderr)
            if self.verbosity >= RESPONSE_LOG_LEVEL:
                print(content.decode(errors="replace"), file=sys.stderr)

    @override
    def stream(self, path: str, **kwargs: Any) -> AsyncIterator[bytes]:
        print('"Request"', self._describe("GET", path, kwargs.get("params")), file=sys.stderr)
        return super().stream(path, **kwargs)

    def _describe(self, method: str, path: str, params: dict[str, Any] | None) -> str:
        query = urlencode(sorted(item for item in (params or {}).items() if item[1] not in ("", None)), doseq=True)
        url = f"{self.config.server}{path}?{query}".removesuffix("?")
        return f'verb="{method}" url="{url}"'
