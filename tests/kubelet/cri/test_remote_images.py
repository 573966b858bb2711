"""The images of a runtime behind a CRI socket."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from minik8s.kubelet.cri.remote.images import RemoteImages


@pytest.mark.parametrize("tags", [[], ["app:stable"]])
async def test_a_replaced_image_is_freed_only_without_another_tag(tags):
    images = AsyncMock(_image_status=AsyncMock(return_value=SimpleNamespace(repo_tags=tags)))
    await RemoteImages._free_replaced(images, "sha256:old")
    assert images.remove_image.called == (not tags)
