"""The ``X-Remote-*`` headers sent to extension servers cannot be spoofed."""

import pytest

from minik8s.apiserver.aggregation.identity import headers_of, is_identity
from minik8s.apiserver.authentication.user import User
from minik8s.net.httpstream import HttpError


def test_identity_headers_include_name_uid_groups_and_extras() -> None:
    user = User("ann", ("dev", "system:authenticated"), "7", {"example.com/a%": ["1", "2"]})
    assert headers_of(user) == [
        ("X-Remote-User", "ann"), ("X-Remote-Uid", "7"), ("X-Remote-Group", "dev"),
        ("X-Remote-Group", "system:authenticated"), ("X-Remote-Extra-example.com%2Fa%25", "1"),
        ("X-Remote-Extra-example.com%2Fa%25", "2"),
    ]  # fmt: skip
    assert headers_of(User("жанна"))[0][1].encode("latin-1").decode() == "жанна"


@pytest.mark.parametrize("name", ["ann\r\nX-Remote-Group: system:masters", "ann\n", " ann", "ann\t", "a\0b"])
def test_names_that_headers_would_alter_are_rejected(name: str) -> None:
    for user in (User(name), User("x", (name,)), User("x", extra={"k": [name]})):
        with pytest.raises(HttpError):
            headers_of(user)


def test_client_supplied_identity_headers_are_recognized() -> None:
    assert all(map(is_identity, ("x-remote-user", "X-Remote-Group", "x_remote_user", "x-remote-extra-scopes")))
    assert not is_identity("x-request-id")
