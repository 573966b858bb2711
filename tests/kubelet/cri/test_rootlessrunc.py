from minik8s.kubelet.cri.containerd.rootlessrunc import restrict

RESOURCES = {"cpu": {"shares": 2}, "memory": {"limit": 1}, "pids": {"limit": 9}, "devices": [{"allow": False}]}


def test_without_a_delegated_cgroup_a_container_has_no_cgroup_settings(tmp_path):
    linux = {"cgroupsPath": "/pod/container", "resources": RESOURCES, "namespaces": []}
    restrict(linux, str(tmp_path))
    assert linux == {"namespaces": []}


def test_the_limits_of_delegated_controllers_stay(tmp_path):
    (tmp_path / "pod").mkdir()
    (tmp_path / "pod/cgroup.subtree_control").touch()
    (tmp_path / "pod/cgroup.controllers").write_text("memory pids\n")
    linux = {"cgroupsPath": "/pod/container", "resources": RESOURCES}
    restrict(linux, str(tmp_path))
    assert linux == {"cgroupsPath": "/pod/container", "resources": {"memory": {"limit": 1}, "pids": {"limit": 9}}}
