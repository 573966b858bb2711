"""The options of a pod's log that the API server refuses."""

from unittest.mock import Mock

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.handlers.queryoptions import PodLogOptions
from minik8s.apiserver.handlers.subresources import log


@pytest.mark.parametrize("stream", ["All", "Stderr", ""])
def test_stream_is_forbidden(stream: str) -> None:
    request = Mock()
    request.info.name = "web"
    assert log._kubelet_query(request, PodLogOptions()) == {}
    with pytest.raises(StatusError, match="stream: Forbidden: may not be specified"):
        log._kubelet_query(request, PodLogOptions(stream=stream))
