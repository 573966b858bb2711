"""Every annotation acts, gets a warning, or keeps its Ingress from being served."""

import pytest

from minik8s.addons.ingress.actions import Timeouts
from tests.addons.ingress.annotations.site import served

TRAEFIK = "traefik.ingress.kubernetes.io/"
BASIC = {"auth-type": "basic", "auth-secret": "users"}


@pytest.mark.parametrize(
    "annotations",
    [
        {"auth-url": "http://login"},
        {"auth-type": "digest", "auth-secret": "users"},
        {"auth-type": "basic"},
        {"auth-secret": "other/users", "auth-type": "basic"},
        {"auth-secret": "a,metadata.name=b", "auth-type": "basic"},
        {"auth-secret-type": "file", **BASIC},
        {"auth-tls-secret": "default/ca"},
        {"whitelist-source-range": "10.0.0.0/8; allow all"},
        {"allowlist-source-range": ""},
        {"denylist-source-range": "10.0.0.0/33"},
        {"enable-modsecurity": "true"},
        {"configuration-snippet": "add_header A b;\ndeny all;"},
        {"configuration-snippet": "add_header A b#c; return 403;"},
        {"configuration-snippet": "add_header A b'c; deny all; add_header D e';"},
        {"server-snippet": "location /admin { deny all; }"},
        {TRAEFIK + "router.middlewares": "default-auth@kubernetescrd"},
        {TRAEFIK + "router.Middlewares": "auth@file"},
        {TRAEFIK + "router.tls.options": "mtls@file"},
        {TRAEFIK + "router.entrypoints": "internal"},
        {TRAEFIK + "whitelist-source-range": "10.0.0.0/8"},
        {"ingress.kubernetes.io/auth-type": "basic"},
        {"nginx.org/basic-auth-secret": "users"},
    ],
    ids=str,
)
def test_access_control_that_cannot_be_enforced_is_refused_by_name(annotations: dict[str, str]) -> None:
    [refusal] = served(annotations).settings.refusals
    assert any(name in refusal for name in (*annotations, "auth-secret"))


@pytest.mark.parametrize(
    ("stand_in", "name", "value"),
    [
        ("nginx", "canary", "true"),
        ("nginx", "permanent-redirect", "https://example.com"),
        ("nginx", "limit-rps", "5r/s"),
        ("nginx", "limit-allowlist", "office"),
        ("nginx", "ssl-passthrough", "true"),
        ("nginx", "configuration-snippet", "add_header X-Host $host;"),
        ("nginx", "proxy-next-upstream", "off"),
        ("nginx", "proxy-next-upstream", "error timeout http_503"),
        ("nginx", "proxy-next-upstream-tries", "0"),
        ("nginx", "proxy-next-upstream-timeout", "5"),
        ("nginx", "proxy-http-version", "1.0"),
        ("traefik", TRAEFIK + "router.tls.certresolver", "acme"),
        ("traefik", TRAEFIK + "router.respondingtimeouts.readtimeout", "5s"),
        ("traefik", TRAEFIK + "router.priority", "10"),
        ("traefik", TRAEFIK + "router.pathmatcher", "PathRegexp"),
    ],
)
def test_annotation_that_would_change_answers_is_refused_in_its_own_class(stand_in: str, name: str, value: str) -> None:
    [refusal] = served({name: value}, stand_in=stand_in).settings.refusals
    assert name in refusal
    assert not served({name: value}, stand_in="").settings.refusals
    assert not served({name: ""}, stand_in=stand_in).settings.refusals


@pytest.mark.parametrize(
    ("stand_in", "name", "value"),
    [
        ("nginx", "proxy-next-upstream", "timeout error"),
        ("nginx", "proxy-next-upstream-tries", "3"),
        ("nginx", "proxy-http-version", "1.1"),
        ("nginx", "limit-rps", "0"),
        ("nginx", "global-rate-limit", "100"),
        ("traefik", TRAEFIK + "router.pathmatcher", "PathPrefix"),
        ("traefik", TRAEFIK + "router.respondingtimeouts.readtimeout", "0s"),
        ("traefik", TRAEFIK + "service.sticky.cookie", "true"),  # Traefik reads it only from a Service
        ("nginx", "nginx.org/rewrites", "serviceName=web rewrite=/"),
        ("traefik", TRAEFIK + "router.entrypoints", "web, websecure"),
    ],
)
def test_default_value_or_annotation_of_another_controller_is_served(stand_in: str, name: str, value: str) -> None:
    assert served({name: value}, stand_in=stand_in).settings.refusals == []


@pytest.mark.parametrize("stand_in", ["nginx", ""])
def test_grpc_backend_is_refused_with_the_remedy(stand_in: str) -> None:
    [refusal] = served({"backend-protocol": "GRPC"}, stand_in=stand_in).settings.refusals
    assert "install the controller" in refusal


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("load-balance", "ewma"),
        ("rewrite-taget", "/"),
        ("auth-secret", "users"),
        ("auth-url", ""),
        ("auth-tls-verify-client", "off"),
        ("enable-modsecurity", "false"),
        ("cors-allow-origin", "*"),
        ("server-snippet", '# deny\nmore_set_headers "A: b; c {}";\nproxy_set_header B ${host};'),
        (TRAEFIK + "router.entrypoints", "web, websecure"),
        (TRAEFIK + "router.tls", "true"),
        ("ingress.kubernetes.io/ssl-redirect", "false"),
    ],
)
def test_other_annotation_gets_a_warning(name: str, value: str) -> None:
    found = served({name: value}, stand_in="").settings
    [(reason, message)] = found.warnings
    assert (reason, found.is_plain) == ("AnnotationIgnored", True)
    assert message.split()[0].endswith(name)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("use-regex", "yes"),
        ("rewrite-target", "/a\r\nX: y"),
        ("proxy-body-size", "8Mi"),
        ("proxy-body-size", "-1"),
        ("proxy-read-timeout", "60s"),
        ("proxy-connect-timeout", "0"),
        ("backend-protocol", "SPDY"),
        ("affinity", "ip"),
        ("satisfy", "Any"),
        ("limit-burst-multiplier", "0"),
        ("session-cookie-name", "a=b"),
        ("session-cookie-path", "/; Domain=example.com"),
        ("session-cookie-max-age", "1d"),
        ("upstream-vhost", "a b"),
        ("cors-allow-headers", "a\r\nSet-Cookie: b"),
        ("cors-allow-origin", "example.com"),
        ("cors-max-age", "9" * 5000),
        ("auth-realm", "a\nb"),
    ],
    ids=lambda text: text[:30],
)
def test_bad_value_gets_a_warning(name: str, value: str) -> None:
    [(reason, message)] = served({"enable-cors": "true", "affinity": "cookie", **BASIC, name: value}).settings.warnings
    assert reason == "AnnotationInvalid"
    assert message.split()[0].endswith(f"{name}:")


@pytest.mark.parametrize("name", ["rewrite-target", "upstream-vhost"])
def test_a_variable_of_nginx_is_refused(name: str) -> None:
    [refusal] = served({name: "$host"}).settings.refusals
    assert name in refusal


def test_only_the_class_nginx_has_nginxs_limits_by_default() -> None:
    nginx = served().settings
    assert (nginx.max_body, nginx.timeouts) == (1 << 20, Timeouts(5, 60, 60))
    assert served({"cert-manager.io/issuer": "ca"}, stand_in="traefik").settings.is_plain
    given = served({"proxy-body-size": "2K", "proxy-read-timeout": "3600"}, stand_in="").settings
    assert (given.max_body, given.timeouts) == (2048, Timeouts(5, 60, 3600))
