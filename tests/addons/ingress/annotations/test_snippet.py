"""Snippets that set and clear headers. The results are those of nginx 1.22 with headers-more."""

import re

import pytest

from tests.addons.ingress.annotations.site import Table, served
from tests.addons.ingress.proxying import Endpoint, Proxy, answer, endpoint

BASIC = {"auth-type": "basic", "auth-secret": "users"}


async def exchange(snippet, name, *, status="200 OK", more=None, trusted=()):
    """Return the values of a header in the response, and the request's headers as the backend saw them."""
    backend = Endpoint(lambda *_: answer(b"ok", status, X_A="theirs"))
    async with endpoint(backend) as address, Proxy(trusted_proxies=trusted) as proxy:
        ingress = served({"configuration-snippet": snippet, **(more or {})})
        assert (ingress.settings.refusals, ingress.settings.warnings) == ([], [])
        proxy.find = Table(ingress, endpoints=(address,)).find
        received = (await proxy.get(X_A="mine", X_Forwarded_Prefix="/claimed")).decode()
    return re.findall(rf"(?im)^{name}: (.*)\r$", received), backend.seen[0][1] if backend.seen else None


@pytest.mark.parametrize(
    ("snippet", "status", "values"),
    [
        ('more_set_headers "X-B: b" "x-a:a; b {}"; # a comment', "404 No", ["a; b {}"]),
        ('more_set_headers "X-A: 1";\nmore_set_headers "X-A: 2";', "200 OK", ["2"]),
        ('more_set_headers "X-A:";', "200 OK", []),
        ("more_clear_headers X-B 'x-a' ;", "200 OK", []),
        ("add_header X-A a#b;", "200 OK", ["theirs", "a#b"]),
        ("add_header X-A a;", "404 No", ["theirs"]),
        (r"add_header X-A 'it\'s \d' always;", "404 No", ["theirs", r"it's \d"]),
        ("add_header X-A a; more_clear_headers X-A;", "200 OK", ["a"]),
        ('more_set_headers "X-A: a"; proxy_hide_header X-A;', "200 OK", ["a"]),
        ("proxy_hide_header X-A;", "200 OK", []),
    ],
)
async def test_response_headers(snippet, status, values) -> None:
    assert (await exchange(snippet, "x-a", status=status))[0] == values


@pytest.mark.parametrize(
    ("snippet", "name", "values"),
    [
        ("more_clear_headers Server;", "server", []),
        ('more_set_headers "Content-Type: text/x";', "content-type", ["text/x"]),
        ("add_header X-A a; add_header X-A b always;", "x-a", ["b"]),
        ("proxy_hide_header WWW-Authenticate;", "www-authenticate", ['Basic realm=""']),
    ],
)
async def test_the_proxys_own_responses(snippet, name, values) -> None:
    assert await exchange(snippet, name, more=BASIC) == (values, None)


@pytest.mark.parametrize(
    ("snippet", "name", "value"),
    [
        ('proxy_set_header X-A "a b";', "x-a", "a b"),
        ('proxy_set_header X-A "";', "x-a", None),
        ('proxy_set_header X-A a; more_set_input_headers "X-A: b";', "x-a", "a"),
        ("more_clear_input_headers X-A;", "x-a", None),
        ("proxy_set_header X-Forwarded-Prefix /shop;", "x-forwarded-prefix", "/shop"),
    ],
)
async def test_request_headers(snippet, name, value) -> None:
    _, headers = await exchange(snippet, name, trusted=("127.0.0.1",))
    assert (headers.get(name), headers["x-real-ip"]) == (value, "127.0.0.1")


@pytest.mark.parametrize(
    ("snippet", "named"),
    [
        ("add_header A b; expires 1h;", "the directive 'expires 1h'"),
        ("add_header A b sometimes;", "the directive"),
        ("add_header A;", "the directive"),
        ("add_header A b", "without a semicolon"),
        ('add_header A "b;', "the text"),
        ('add_header A "b"c;', "the text"),
        (r"add_header A b\;c;", "the text"),
        ("add_header A b;;", "the text"),
        ("if (a) { add_header A b; }", "the text"),
        ('more_set_headers "Request-Id: $req_id";', "the variable"),
        ('more_set_headers -s 404 "A: b";', "the option '-s'"),
        ("more_clear_headers X-*;", "the header 'X-*'"),
        (r'add_header A "b\r\nC: d";', "a line break"),
        ('more_set_headers "A: b\n c";', "a line break"),
        ('more_set_headers "Content-Length: 0";', "the header 'Content-Length'"),
        ("proxy_set_header Transfer-Encoding chunked;", "the header 'Transfer-Encoding'"),
        ("proxy_set_header X-Forwarded-Proto https;", "the header 'X-Forwarded-Proto'"),
        ("more_clear_input_headers Authorization;", "the header 'Authorization'"),
    ],
)
def test_anything_else_is_refused_by_name(snippet, named) -> None:
    ingress = served({"configuration-snippet": snippet})
    [refusal] = ingress.settings.refusals
    assert named in refusal
    assert Table(ingress).ask() == "503"
