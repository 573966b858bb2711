import os
from pathlib import Path

from minik8s.cli.util.discovery import ApiResource, DiscoveryCache
from minik8s.kubeclient.config.kubeconfig import Config
from tests.cli.conftest import Commands

PODS = ApiResource("", "v1", "pods", "pod", "Pod", True, ("po",), ("all",), ("get",), ("log",))


def test_discovery_cache_is_reused_until_it_expires(tmp_path: Path) -> None:
    cache = DiscoveryCache(str(tmp_path), Config("https://10.0.0.1:6443", ca=b"one"))
    assert cache.load() == []
    cache.save([PODS])
    assert cache.load() == [PODS]
    assert DiscoveryCache(str(tmp_path), Config("https://10.0.0.1:6443", ca=b"two")).load() == [], (
        "another cluster, same address"
    )
    [file] = tmp_path.rglob("*.json")
    os.utime(file, (0, 0))
    assert cache.load() == []
    file.write_text('[["damaged"]]')
    assert cache.load() == []


def test_saving_removes_expired_caches_of_other_clusters(tmp_path: Path) -> None:
    DiscoveryCache(str(tmp_path), Config("https://10.0.0.1:6443")).save([PODS])
    [gone] = tmp_path.rglob("*.json")
    os.utime(gone, (0, 0))
    DiscoveryCache(str(tmp_path), Config("https://10.0.0.2:6443")).save([PODS])
    assert gone not in tmp_path.rglob("*.json")


def test_unwritable_cache_directory_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    DiscoveryCache(str(tmp_path / "file"), Config("https://10.0.0.1:6443")).save([PODS])


def test_crd_created_after_caching_is_discovered(commands: Commands) -> None:
    assert "error: the server doesn't have a resource type" in commands.mk8s("get", "gadgets", ok=False)
    names = {"plural": "gadgets", "singular": "gadget", "kind": "Gadget"}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1", "served": True, "storage": True, "schema": schema}
    commands.apply(
        {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": "gadgets.example.com"},
            "spec": {"group": "example.com", "scope": "Cluster", "names": names, "versions": [version]},
        },
        {"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"name": "one"}},
    )
    assert commands.mk8s("get", "gadgets", "-o", "name") == "gadget.example.com/one\n"


def test_a_cached_custom_kind_that_is_gone_breaks_no_command(commands: Commands) -> None:
    commands.mk8s("create", "service", "clusterip", "web", "--tcp=80")
    cache = DiscoveryCache(str(commands.server.folder / "cache"), Config.load(str(commands.server.kubeconfig)))
    built_in = cache.load()
    assert built_in
    stale = [*built_in, ApiResource("gone.test", "v1", "gears", "gear", "Gear", True, (), ("all",), ("list",))]
    cache.save(stale)
    assert "service/web\n" in commands.mk8s("get", "all", "-o", "name")
    cache.save(stale)
    assert commands.mk8s("get", "gears", ok=False) == 'error: the server doesn\'t have a resource type "gears"\n'
