"""The static token file."""

import pytest

from minik8s.apiserver.authentication import tokenfile


def test_an_empty_token_authenticates_nobody(tmp_path):
    file = tmp_path / "tokens.csv"
    file.write_text(" ,root,0,system:masters\n\nsecret,ci,1\n")
    assert {token: user.name for token, user in tokenfile.read(str(file)).items()} == {b"secret": "ci"}


def test_a_short_line_is_named(tmp_path):
    file = tmp_path / "tokens.csv"
    file.write_text("secret,ci,1\nother,ci\n")
    with pytest.raises(ValueError, match=r"tokens\.csv:2: "):
        tokenfile.read(str(file))
