import pytest

from minik8s.images.references import parse
from minik8s.kubelet.images.keyring import lookup


def login(user):
    return {"username": user, "password": "p"}


@pytest.mark.parametrize(
    ("key", "matching", "other"),
    [
        ("*.example.com", ["a.example.com/x"], ["example.com/x", "a.b.example.com/x", "a.example.com:5000/x"]),
        ("*.*.example.com", ["a.b.example.com/x"], ["a.example.com/x"]),
        ("eu-*.example.com", ["eu-1.example.com/x"], ["us-1.example.com/x"]),
        ("https://example.com:5000/v2/", ["example.com:5000/x"], ["example.com/x"]),
        ("*.example.com/team/", ["a.example.com/team/x:1"], ["a.example.com/teams/x", "a.example.com/x"]),
        ("http://example.com/v1/team", ["example.com/team/x"], ["example.com/x"]),
        ("example.com/*", [], ["example.com/x"]),
        ("https://index.docker.io/v1/", ["nginx", "team/app", "docker.io/team/app"], ["example.com/nginx"]),
        ("[fd00::1]:5000", ["[fd00::1]:5000/x"], ["f:5000/x"]),
    ],
)
def test_keys_match_as_in_upstreams_keyring(key, matching, other):
    assert [image for image in (*matching, *other) if lookup([{key: login("u")}], parse(image))] == matching


def test_credentials_are_ordered_by_specificity_then_by_secret():
    first = {"*.example.com": login("wildcard"), "a.example.com": login("old")}
    second = {"a.example.com": login("new"), "a.example.com/team": login("team"), "https://a.example.com": login("old")}
    found = lookup([first, second], parse("a.example.com/team/app"))
    assert [each["username"] for each in found] == ["team", "old", "new", "wildcard"]


@pytest.mark.parametrize("entry", [None, {}, {"auth": 5}, {"auth": "bm9jb2xvbg=="}, {"username": 1}, {"auth": "é"}])
def test_a_malformed_entry_is_skipped(entry):
    assert lookup([{"example.com": entry}], parse("example.com/x")) == []
