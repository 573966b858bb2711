"""Replacing encrypted values while no API server runs."""

import pytest

from minik8s.apiserver.encryption.offline import _transform
from tests.apiserver.encryption.keys import AT, OTHER, configured, key


@pytest.mark.parametrize("provider", ["aescbc", "aesgcm", "secretbox"])
async def test_a_replacement_is_encrypted_with_the_key_of_the_stored_value(tmp_path, provider):
    old = configured(tmp_path, key(provider))
    current = configured(tmp_path, {"identity": {}}, key(provider, OTHER, "key2"), key(provider))
    stored = old.seal(b"before", AT)
    assert await _transform([current], AT, stored, b"") == b"before"
    assert old.open(await _transform([current], AT, stored, b"after"), AT) == (b"after", old.form)


async def test_a_value_whose_key_is_lost_is_not_replaced(tmp_path):
    stored = configured(tmp_path, key("aesgcm")).seal(b"before", AT)
    current = configured(tmp_path, key("aesgcm", OTHER), {"identity": {}})
    with pytest.raises(ValueError, match="no configured key decrypts"):
        await _transform([current], AT, stored, b"after")
