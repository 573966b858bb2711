import pytest

from minik8s.net.httpproxy import InvalidProxy, bypasses, proxy_for


@pytest.mark.parametrize(
    ("no_proxy", "matching", "other"),
    [
        ("example.com", ["example.com", "a.b.EXAMPLE.com"], ["badexample.com", "example.com.au"]),
        (".example.com", ["a.example.com"], ["example.com"]),
        ("*.example.com", ["a.example.com"], ["example.com"]),
        ("example.com:443,other.com:80", ["example.com"], ["other.com"]),
        ("10.0.0.0/8, 192.168.1.7", ["10.1.2.3", "192.168.1.7", "::ffff:10.0.0.1"], ["11.0.0.1", "10.example.com"]),
        ("10.1.2.3/16", ["10.1.9.9"], ["10.2.0.1"]),
        ("fd00::/8,2001:db8::1", ["fd12::5", "[2001:db8:0::1]"], ["2001:db8::2", "10.0.0.1"]),
        ("[2001:db8::1]:443,[2001:db8::2]:80,[2001:db8::3]", ["2001:db8::1", "2001:db8::3"], ["2001:db8::2"]),
        ("a.com,*", ["anything", "10.0.0.1"], []),
        (",,:443,nonsense/99,[,<local>", ["localhost", "127.0.0.9", "::1"], ["example.com", "10.0.0.1"]),
    ],
)
def test_no_proxy_follows_gos_rules(no_proxy, matching, other):
    assert [host for host in (*matching, *other) if bypasses(no_proxy, host, 443)] == matching


@pytest.mark.parametrize(
    ("environ", "url"),
    [
        ({}, None),
        ({"HTTP_PROXY": "http://a:1"}, None),
        ({"https_proxy": "a:1"}, "http://a:1"),
        ({"HTTPS_PROXY": "http://a:1", "https_proxy": "http://b:1", "ALL_PROXY": "socks5://c:1"}, "http://a:1"),
        ({"HTTPS_PROXY": "", "all_proxy": "socks5h://c:1"}, "socks5h://c:1"),
        ({"ALL_PROXY": "ftp://unused:1", "no_proxy": "example.com"}, None),
    ],
)
def test_the_proxy_for_https_comes_from_the_first_variable_that_is_set(environ, url):
    proxy = proxy_for("https", "example.com", None, environ)
    assert (proxy and proxy.url) == url


@pytest.mark.parametrize(
    "value", ["socks4://me:secret@a:1", "http://me:secret@a:port", "http://me:secret@[", "http://"]
)
def test_an_invalid_proxy_is_named_without_its_password(value):
    with pytest.raises(InvalidProxy, match=r"invalid proxy .*\(ALL_PROXY\)") as raised:
        proxy_for("https", "example.com", None, {"ALL_PROXY": value})
    assert "secret" not in str(raised.value)
