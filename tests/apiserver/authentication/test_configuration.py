"""``--authentication-config``: upstream's recorded answers, reloading, and the flags beside it."""

import sys
from dataclasses import replace

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.apiserver.authentication import verifier
from minik8s.apiserver.authentication.oidc import OpenIdTokens
from minik8s.apiserver.authentication.optional import anonymous_access
from minik8s.apiserver.authentication.serviceaccount import InvalidToken
from minik8s.apiserver.options import Options, read
from minik8s.apiserver.webhooks.generic import WebhookError
from tests import waiting
from tests.apiserver.authentication.identity_server import running
from tests.apiserver.authentication.upstream import cases
from tests.apiserver.conftest import http_client
from tests.apiserver.harness import ApiServer, Store

#: Upstream makes a user of these tokens, although they name nobody.
DIFFERENCES = {'token claims {"sub": null}': "401 refused", 'token email {"email": ""}': "401 refused"}
#: Upstream cannot convert the result of ``split``, unless it has passed through ``map``.
DIFFERENCES['token cel {"csv": "a,b"}'] = (
    '200 {"extra": {"example.com/split": ["a", "b"]}, "groups": ["system:authenticated"], "uid": "7", "username": "jane"}'
)


@pytest.fixture(scope="module")
def identities(pki):
    with running(pki, cases.CASES["issuers"]) as server:
        yield server


@pytest.fixture
def file(tmp_path, identities, pki):
    path = tmp_path / "authentication.yaml"
    path.write_text(cases.configuration(identities, pki))
    return path


@pytest.fixture
def options(file):
    return Options(authentication_config=str(file), bind_address="127.0.0.1")


@pytest.fixture
def server(tmp_path, pki, file):
    store = Store(tmp_path / "store", "etcd_raft")
    server = ApiServer(tmp_path, store, pki, "--authorization-mode=RBAC", f"--authentication-config={file}")
    try:
        store.start()
        server.start()
        yield server
    finally:
        server.stop()
        store.stop()


def edit(file, old, new):
    assert old in file.read_text()
    draft = file.with_suffix(".new")
    draft.write_text(file.read_text().replace(old, new))
    draft.replace(file)


async def test_a_server_gives_upstreams_answers_and_follows_its_file(server, identities, file):
    expected = {name: answer for name, answer in cases.recorded().items() if not name.startswith("file ")}
    assert await cases.ask(server, identities) == expected | DIFFERENCES

    async with http_client(server) as client:

        async def has_new_prefix():
            return "b:jane" in await cases.review(client, cases.token(identities, "claims"))

        edit(file, "'a:'", "'b:'")
        await waiting.eventually_async(has_new_prefix, "the reload")
        file.unlink()
        await waiting.eventually_async(lambda: "previous one stays" in server.process.log.read_text(), "the refusal")
        assert await has_new_prefix()


def test_the_same_files_are_refused_as_upstream(identities, file, options):
    answers = {}
    for name, text in cases.files(identities.url):
        file.write_text(text)
        try:
            OpenIdTokens(options, options.service_account_issuers)
            answers[name] = "accepted"
        except ValueError as error:
            is_clear = str(error).startswith(f"--authentication-config: {file}") and "\n" not in str(error)
            answers[name] = "refused" if is_clear else str(error)
    expected = {name: answer for name, answer in cases.recorded().items() if name.startswith("file ")}
    assert answers == expected


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("claimMappings", "claimMapping", r"line \d+: jwt\[0\].claimMapping: unknown field"),
        ("claims.name", "claims.", r"jwt\[2\].claimMappings.username.expression: .*Syntax error"),
        ("dyn(claims.?teams.orValue([]))", "claims.teams", r"to loop over a claim, write dyn\(claims.NAME\)"),
        ("/readyz", "/livez", "anonymous: changed"),
        ("/cel", "/elsewhere", "issuer did not match"),
    ],
)
async def test_nothing_of_a_bad_file_applies_until_it_is_corrected(identities, file, options, old, new, error):
    tokens = OpenIdTokens(options)
    token = cases.token(identities, "claims")
    edit(file, "'a:'", "'b:'")
    good = file.read_text()
    edit(file, old, new)
    with pytest.raises((ValueError, WebhookError), match=error):
        await tokens.reload()
    assert (await tokens.identify(token, ()))[0].name == "a:jane"
    file.write_text(good)
    await tokens.reload()
    assert (await tokens.identify(token, ()))[0].name == "b:jane"


@pytest.mark.parametrize("rule", ["'tenant' in claims", "size(claims) > 0", "claims.exists(name, name == 'tenant')"])
async def test_the_claims_are_no_map_when_a_token_is_checked(identities, file, options, rule):
    edit(file, "!has(claims.nbf) || claims.exp - claims.nbf <= 86400", rule.replace("'", '"'))
    with pytest.raises(InvalidToken, match="no such overload"):
        await OpenIdTokens(options).identify(cases.token(identities, "cel"), ())


async def test_a_rotated_key_replaces_the_old_one(identities, options, monkeypatch):
    monkeypatch.setattr(verifier, "REFETCH_SECONDS", 0)
    tokens = OpenIdTokens(options)
    old = cases.token(identities, "claims")
    assert await tokens.identify(old, ())
    monkeypatch.setattr(identities, "key", ec.generate_private_key(ec.SECP256R1()))
    assert await tokens.identify(cases.token(identities, "claims"), ())
    with pytest.raises(InvalidToken, match="failed to verify signature"):
        await tokens.identify(old, ())


@pytest.mark.parametrize("document", ["keys", ".well-known/openid-configuration"])
async def test_an_issuers_redirects_are_followed_but_not_for_ever(identities, options, monkeypatch, document):
    token = cases.token(identities, "claims")
    issuer = jwt.decode(token, options={"verify_signature": False})["iss"]
    path = f"{issuer.removeprefix(identities.url)}/{document}"
    monkeypatch.setitem(identities.redirects, path, f"{path}/")
    assert (await OpenIdTokens(options).identify(token, ()))[0].name == "a:jane"
    monkeypatch.setitem(identities.redirects, f"{path}/", path)
    with pytest.raises(InvalidToken, match="redirects"):
        await OpenIdTokens(options).identify(token, ())


def test_flags_that_the_file_would_override_are_refused(options, capsys):
    with pytest.raises(SystemExit):  # also with its default value
        read(
            [
                "--etcd-servers=http://127.0.0.1:1",
                "--client-ca-file=ca.crt",
                f"--authentication-config={options.authentication_config}",
                "--oidc-username-claim=sub",
            ]
        )
    assert "mutually exclusive" in capsys.readouterr().err
    with pytest.raises(ValueError, match="--anonymous-auth cannot be set"):
        anonymous_access(replace(options, given=frozenset({"anonymous_auth"})), [OpenIdTokens(options)])


@pytest.mark.parametrize(
    ("fields", "flag", "expected"),
    [
        ({}, True, True),
        ({}, False, False),
        ({"anonymous": {}}, True, False),
        ({"anonymous": {"enabled": True}}, True, True),
    ],
)
def test_the_flag_decides_on_anonymous_requests_unless_the_file_does(file, options, fields, flag, expected):
    file.write_text(str(cases.HEADER | fields))
    assert anonymous_access(replace(options, anonymous_auth=flag), [OpenIdTokens(options)]) is expected


def test_only_expressions_need_the_cel_package(identities, file, options, monkeypatch):
    monkeypatch.setitem(sys.modules, "cel_expr_python", None)
    with pytest.raises(ValueError, match=r"jwt\[2\].*expression: .* needs the package cel-expr-python"):
        OpenIdTokens(options)
    file.write_text(next(cases.files(identities.url))[1])
    assert OpenIdTokens(options).anonymous is None
