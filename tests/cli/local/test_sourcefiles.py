"""Which saves restart a component under ``mk8s dev --watch``."""

from minik8s.cli.local.sourcefiles import SourceFiles, packages_of


def test_data_files_count_but_only_modules_must_compile(tmp_path):
    sources = SourceFiles([tmp_path])
    for name in ("module.py", "schema.json.gz", ".module.py.swp"):
        (tmp_path / name).write_text("def (")
    assert sources.saved() == [f"{tmp_path}/module.py", f"{tmp_path}/schema.json.gz"]
    assert list(sources.errors) == [f"{tmp_path}/module.py"]
    (tmp_path / "module.py").unlink()
    assert (sources.saved(), sources.errors) == ([f"{tmp_path}/module.py"], {})


def test_another_components_files_do_not_count():
    assert packages_of("kubelet-node-1") == {"minik8s", "etcd_raft", "kubelet"}
    assert packages_of("etcd-0") == {"minik8s", "etcd_raft"}
    assert "kubelet" in packages_of("hollow-0")
