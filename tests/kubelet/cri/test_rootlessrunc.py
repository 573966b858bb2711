from minik8s.kubelet.cri.containerd.rootlessrunc import inherit_namespaces, restrict
from minik8s.kubelet.cri.remote.runtime import bind_renamed_devices
from minik8s.kubelet.criapi import ContainerConfig, ContainerMetadata, Device, Mount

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


def test_container_keeps_the_machines_namespaces_instead_of_joining_them():
    joined = [{"type": kind, "path": f"/proc/self/ns/{kind}"} for kind in ("uts", "ipc", "pid")]
    spec = {"linux": {"namespaces": [{"type": "mount"}, *joined]}, "mounts": [{"type": "proc"}, {"type": "mqueue"}]}
    inherit_namespaces(spec)
    assert spec["linux"]["namespaces"] == [{"type": "mount"}]
    assert [(mount["type"], mount["source"]) for mount in spec["mounts"]] == [("bind", "/proc")]


def test_container_with_its_pods_namespaces_is_unchanged(tmp_path):
    namespaces = [{"type": "pid"}, {"type": "ipc", "path": str(tmp_path)}]
    spec = {"linux": {"namespaces": list(namespaces)}, "mounts": [{"type": "proc"}, {"type": "mqueue"}]}
    inherit_namespaces(spec)
    assert spec == {"linux": {"namespaces": namespaces}, "mounts": [{"type": "proc"}, {"type": "mqueue"}]}


def test_a_renamed_device_is_mounted():
    devices = [Device("/dev/fuse", "/dev/fuse"), Device("/dev/zigbee", "/dev/ttyUSB0")]
    config = bind_renamed_devices(ContainerConfig(ContainerMetadata("c"), "image", devices=devices))
    assert (config.devices, config.mounts) == (devices[:1], [Mount("/dev/zigbee", "/dev/ttyUSB0")])
