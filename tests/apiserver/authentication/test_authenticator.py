"""Who identifies the user of a connection with a client certificate."""

from unittest.mock import Mock

import pytest

from minik8s.apiserver.authentication.authenticator import Authenticator


@pytest.mark.parametrize("has_front_proxy", [False, True])
async def test_a_front_proxy_identifies_the_user_only_if_one_is_configured(has_front_proxy):
    connection = Mock(user=Mock(return_value="certificate's user"))
    front_proxy = Mock(authenticate=Mock(return_value="header's user")) if has_front_proxy else None
    user = await Authenticator("", Mock(), front_proxy).authenticate(Mock(scope={"connection": connection}))
    assert user == ("header's user" if has_front_proxy else "certificate's user")
