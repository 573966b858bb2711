"""``mk8s up --etcd URL``: the cluster stores its objects in an existing external etcd."""

from pathlib import Path

import pytest

from tests.cluster.operations.keyfiles import key, write_keys
from tests.e2e.running import Running
from tests.etcd_raft.processes import ClusterProcesses, real_etcd
from tests.ports import free_ports

pytestmark = [pytest.mark.root, pytest.mark.binary("etcd")]


def assert_keys_rotate(cluster: Running, keys: Path) -> None:
    """Follow the manual's steps for the encryption key, and replace the CAs."""
    cluster.kubectl("create", "secret", "generic", "kept")
    write_keys(keys, key("two"), resource="secrets")
    assert "such as /registry/secrets/default/kept" in cluster.up(check=False).stderr
    write_keys(keys, key("two"), key("one"), resource="secrets")
    assert "restarting apiserver-0" in cluster.up().stdout
    cluster.kubectl("replace", "-f", "-", stdin=cluster.kubectl("get", "secrets", "-A", "-o", "json"))
    write_keys(keys, key("two"), resource="secrets")
    cluster.mk8s("rotate-ca", "--name", cluster.name)  # which restarts the cluster
    assert cluster.get("secret", "kept")


def test_cluster_stores_objects_in_an_external_etcd_and_resumes_from_it(tmp_path: Path) -> None:
    etcd, cluster = (
        ClusterProcesses(tmp_path / "etcd", 1, ["--log-level=error"], real_etcd()),
        Running(tmp_path, "guest"),
    )
    etcd.folder.mkdir()
    etcd.start()
    try:
        cluster.up("--nodes", "0", "--etcd", ",".join(etcd.urls))
        cluster.kubectl("create", "configmap", "kept")
        assert not [name for name in cluster.home.processes_recorded() if name.startswith("etcd")]
        rival = Running(tmp_path / "rival", "rival")
        refused = rival.up("--nodes", "0", "--etcd", ",".join(etcd.urls), check=False)
        assert "belongs to a cluster with another CA" in refused.stderr
        assert not rival.home.path.exists()
        cluster.down("--purge")
        write_keys(tmp_path / "keys.json", key("one"), resource="secrets")
        (tmp_path / "cluster.yaml").write_text("flags: {apiserver: {encryption-provider-config: keys.json}}")
        cluster.up("--nodes", "0", "--etcd", ",".join(etcd.urls), "--config", str(tmp_path / "cluster.yaml"))
        assert_keys_rotate(cluster, tmp_path / "keys.json")
        assert cluster.get("configmap", "kept")["metadata"]["name"] == "kept"
        assert "etcdctl snapshot save" in cluster.mk8s("snapshot", "save", "s", "--name", "guest", check=False).stderr
    finally:
        cluster.down("--purge")
        etcd.close()


def test_up_names_the_endpoints_of_an_etcd_that_does_not_answer(tmp_path: Path) -> None:
    urls = [f"http://127.0.0.1:{port}" for port in free_ports(2)]
    cluster = Running(tmp_path, "guest")
    refused = cluster.up("--nodes", "0", "--etcd", ",".join(urls), "--timeout=0.1", check=False)
    assert refused.stderr.startswith("error: the external etcd does not answer")
    assert all(f"{url}: Connection refused" in refused.stderr for url in urls)
    assert not cluster.home.path.exists()
