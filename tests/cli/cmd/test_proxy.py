"""The filters of ``mk8s proxy``."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.cli.cmd import proxy


@pytest.mark.parametrize("prefix", ["/", "/k8s/"])
async def test_a_rejected_path_is_rejected_under_any_api_prefix(prefix, monkeypatch):
    monkeypatch.setattr(proxy, "_refuse", refuse := AsyncMock())
    filters = {"accept_hosts": ".*", "accept_paths": ".*", "reject_paths": "^/api/.*/exec", "reject_methods": ""}
    options = SimpleNamespace(api_prefix=prefix, www="", www_prefix="/static/", disable_filter=False, **filters)
    reader = asyncio.StreamReader()
    reader.feed_data(f"GET {prefix}api/v1/namespaces/a/pods/b/exec HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    client = reader, Mock()
    await proxy._serve(Mock(), options, client)
    refuse.assert_awaited_once_with(client, 403)
