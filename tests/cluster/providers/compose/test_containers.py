import pytest

from minik8s.cluster.providers.compose import _containers


def test_directory_in_place_of_the_socket_names_the_setting(tmp_path, monkeypatch):
    """Docker creates a missing bind source as a directory."""
    monkeypatch.setattr(_containers, "ENGINE", f"unix://{tmp_path}")
    with pytest.raises(OSError, match="set MK8S_DOCKER_SOCKET"):
        _containers.host_path_of("/pods")
