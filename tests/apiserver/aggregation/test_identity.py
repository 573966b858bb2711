"""Who asks, on the way to another server: nobody can be taken for somebody else."""

import pytest

from minik8s.apiserver.aggregation.identity import headers_of, is_identity
from minik8s.apiserver.backend import BackendError
from minik8s.apiserver.user import User


def test_a_user_is_told_with_all_that_is_known() -> None:
    user = User("ann", ("dev", "system:authenticated"), "7", {"example.com/a%": ["1", "2"]})
    assert headers_of(user) == [
        ("X-Remote-User", "ann"), ("X-Remote-Uid", "7"), ("X-Remote-Group", "dev"),
        ("X-Remote-Group", "system:authenticated"), ("X-Remote-Extra-example.com%2Fa%25", "1"),
        ("X-Remote-Extra-example.com%2Fa%25", "2"),
    ]  # fmt: skip
    assert headers_of(User("жанна"))[0][1].encode("latin-1").decode() == "жанна"


@pytest.mark.parametrize("name", ["ann\r\nX-Remote-Group: system:masters", "ann\n", " ann", "ann\t", "a\0b"])
def test_names_that_would_say_something_else_are_not_told(name: str) -> None:
    for user in (User(name), User("x", (name,)), User("x", extra={"k": [name]})):
        with pytest.raises(BackendError):
            headers_of(user)


def test_a_clients_own_words_about_itself_are_known() -> None:
    assert all(map(is_identity, ("x-remote-user", "X-Remote-Group", "x_remote_user", "x-remote-extra-scopes")))
    assert not is_identity("x-request-id")
