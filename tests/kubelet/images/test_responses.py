import pytest

from minik8s.kubelet.cri.native.imagestore.responses import challenges, explanation, retry_after


def test_www_authenticate_parses_several_challenges_with_quoted_or_bare_parameters():
    header = (
        r'Basic realm="a \"b\"", BEARER Realm="https://auth.example/token?a=b", service=hub,scope="repo:x:pull,push"'
    )
    assert challenges(header) == {
        "basic": {"realm": 'a "b"'},
        "bearer": {"realm": "https://auth.example/token?a=b", "service": "hub", "scope": "repo:x:pull,push"},
    }


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (b'{"errors": [{"code": "DENIED", "message": "no", "detail": [{}]}, 5, {"message": "b"}]}', "DENIED: no; b"),
        (b'{"details": "incorrect username or password"}', "incorrect username or password"),
        (b"slow\ndown\x1b[2J", "slow down [2J"),
        (b"<Error><Message>Request has expired</Message></Error>", "Request has expired"),
        (b"<html><body>Bad gateway</body></html>", ""),
        (b"\xff\x00", ""),
        (b"[1]", ""),
        (b"x" * 9000, "x" * 500),
    ],
    ids=range(8),
)
def test_registry_error_body_becomes_one_short_printable_line(body, text):
    assert explanation(body) == text


@pytest.mark.parametrize(
    ("header", "seconds"), [("7", 7), ("Thu, 01 Jan 1970 00:02:00 GMT", 20), ("", None), ("-1", None), ("soon", None)]
)
def test_retry_after_is_seconds_or_a_date(header, seconds):
    assert retry_after(header, 100.0) == seconds
