"""Generated kubeconfigs load in our client, and merging preserves the user's own entries."""

import logging
import os
from pathlib import Path

import pytest
import yaml

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig, remote_access
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.operations.lifecycle.down import down
from minik8s.cluster.planning.parts import Request
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import Config
from minik8s.util.host import userfile


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    made = Pki(tmp_path / "pki")
    made.authority("ca", "ca")
    made.ensure(Request("admin", "kubernetes-admin", organizations=("system:masters",), client=True))
    return made


def content(pki: Pki, cluster: str = "demo") -> dict[str, object]:
    return kubeconfig.render(kubeconfig.Access(cluster, "https://127.0.0.1:6443", "admin", "admin"), pki)


def test_kubeconfig_embeds_its_certificates(pki: Pki, tmp_path: Path) -> None:
    path = tmp_path / "kubeconfig"
    kubeconfig.save(path, content(pki))
    config = Config.load(str(path))
    assert config.server == "https://127.0.0.1:6443"
    assert config.cert == pki.certificate("admin").read_bytes()
    assert config.key == pki.key("admin").read_bytes()
    assert config.ca == pki.certificate("ca").read_bytes()


def test_saving_the_same_again_does_not_touch_the_file(pki: Pki, tmp_path: Path) -> None:
    path = tmp_path / "kubeconfig"
    kubeconfig.save(path, content(pki))
    os.utime(path, (1, 1))
    kubeconfig.save(path, content(pki))
    assert path.stat().st_mtime == 1


def test_merge_keeps_existing_entries_and_unmerge_removes_only_ours(pki: Pki, tmp_path: Path) -> None:
    path = tmp_path / "config"
    theirs = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "work", "cluster": {"server": "https://work"}}],
        "users": [{"name": "me", "user": {"token": "t"}}],
        "contexts": [{"name": "work", "context": {"cluster": "work", "user": "me"}}],
        "current-context": "work",
        "extensions": [{"name": "x", "extension": {}}],
    }
    path.write_text(yaml.safe_dump(theirs))
    for _ in range(2):
        kubeconfig.merge(path, content(pki))
    merged = yaml.safe_load(path.read_text())
    assert [c["name"] for c in merged["clusters"]] == ["work", "mk8s-demo"]
    assert merged["current-context"] == "mk8s-demo"
    assert merged["extensions"] == theirs["extensions"]
    assert Config.load(str(path)).server == "https://127.0.0.1:6443"
    [ours] = merged["clusters"][1:]
    kubeconfig.unmerge(path, {**ours, "cluster": {"server": "https://elsewhere"}})
    assert yaml.safe_load(path.read_text()) == merged, "one of the same name that is another's stays"
    kubeconfig.unmerge(path, ours)
    assert yaml.safe_load(path.read_text()) == {**theirs, "current-context": ""}


def test_purged_cluster_is_removed_from_the_users_kubeconfig(
    pki: Pki, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.setenv("HOME", str(tmp_path))
    home = Home("demo")
    home.create()
    inventory.record_location(home)
    kubeconfig.save(home.kubeconfig, content(pki))
    kubeconfig.merge(kubeconfig.user_file(), content(pki))
    down("demo", Progress(), purge=False)
    assert len(Config.load(str(tmp_path / "config")).server) > 0, "it can be resumed"
    down("demo", Progress(), purge=True)
    left = yaml.safe_load((tmp_path / "config").read_text())
    assert (left["clusters"], left["users"], left["contexts"], left["current-context"]) == ([], [], [], "")


def test_renewal_updates_only_the_credentials_in_the_users_kubeconfig(
    pki: Pki, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    home = Home("demo")
    home.create()
    kubeconfig.renew(home, content(pki))
    kubeconfig.merge(tmp_path / "config", content(pki))
    with (tmp_path / "config").open("a") as file:
        file.write("# mine\n")
    pki.certificate("admin").unlink()
    pki.ensure(Request("admin", "kubernetes-admin", organizations=("system:masters",), client=True))
    kubeconfig.renew(home, content(pki))
    assert Config.load(str(home.kubeconfig)).cert == pki.certificate("admin").read_bytes()
    mine = Config.load(str(tmp_path / "config"))
    assert (mine.cert, mine.key) == (pki.certificate("admin").read_bytes(), pki.key("admin").read_bytes())
    assert (tmp_path / "config").read_text().endswith("# mine\n")


def test_merge_preserves_a_symlinked_kubeconfig(pki: Pki, tmp_path: Path) -> None:
    real, link = tmp_path / "real", tmp_path / "config"
    link.symlink_to(real)
    kubeconfig.merge(link, content(pki))
    assert link.is_symlink()
    assert real.exists()


def test_merge_does_not_overwrite_an_invalid_kubeconfig(pki: Pki, tmp_path: Path) -> None:
    path = tmp_path / "config"
    for text in ("{", "- a\n- b\n"):
        path.write_text(text)
        with pytest.raises(ClusterError, match="nothing was merged"):
            kubeconfig.merge(path, content(pki))
        assert path.read_text() == text


@pytest.fixture
def home(pki: Pki, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Home:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    made = Home("demo", tmp_path / "home")
    made.create()
    kubeconfig.renew(made, content(pki))
    return made


def customize(path: Path) -> dict:
    """Change a kubeconfig as `kubectl config` does, and return it."""
    document = yaml.safe_load(path.read_text())
    document["contexts"][0]["context"]["namespace"] = "shop"
    document["clusters"][0]["cluster"]["disable-compression"] = True
    document["clusters"].append({"name": "work", "cluster": {"server": "https://work"}})
    document["users"].append({"name": "me", "user": {"token": "t"}})
    document["contexts"].append({"name": "work", "context": {"cluster": "work", "user": "me"}})
    document["current-context"] = "work"
    path.write_text(yaml.safe_dump(document) + "# mine\n")
    return document


def test_up_changes_only_the_server_and_credentials_of_its_own_entries(pki: Pki, home: Home) -> None:
    expected = customize(home.kubeconfig)
    kubeconfig.renew(home, content(pki))
    assert home.kubeconfig.read_text().endswith("# mine\n")
    pki.certificate("admin").unlink()
    pki.ensure(Request("admin", "kubernetes-admin", organizations=("system:masters",), client=True))
    moved = kubeconfig.render(kubeconfig.Access("demo", "https://127.0.0.1:7443", "admin", "admin"), pki)
    kubeconfig.renew(home, moved)
    expected["clusters"][0]["cluster"]["server"] = "https://127.0.0.1:7443"
    expected["users"][0] = moved["users"][0]
    assert yaml.safe_load(home.kubeconfig.read_text()) == expected


def test_mk8s_manages_the_cluster_whatever_context_the_user_selects(pki: Pki, home: Home) -> None:
    customize(home.kubeconfig)
    config = Config.load(str(home.own_kubeconfig))
    assert (config.server, config.namespace) == ("https://127.0.0.1:6443", "default")
    assert config.cert == pki.certificate("admin").read_bytes()


def test_merging_again_keeps_the_namespace_and_purge_still_finds_the_entry(pki: Pki, home: Home) -> None:
    path = kubeconfig.user_file()
    kubeconfig.merge(path, content(pki))
    expected = customize(path)
    kubeconfig.merge(path, content(pki))
    assert yaml.safe_load(path.read_text()) == {**expected, "current-context": "mk8s-demo"}
    kubeconfig.forget(home)
    assert [entry["name"] for entry in yaml.safe_load(path.read_text())["clusters"]] == ["work"]


@pytest.mark.parametrize(("server", "stays"), [("https://127.0.0.1:6443", False), ("https://127.0.0.1:40123", True)])
@pytest.mark.parametrize("name", ["kind-demo", "mk8s-former"])
def test_a_purge_removes_our_entries_under_another_name_but_not_a_copys(pki, home, name, server, stays):
    merged = yaml.safe_load(yaml.safe_dump(content(pki)).replace("mk8s-demo", name))
    merged["users"][0]["name"] = name
    merged["clusters"][0]["cluster"]["server"] = server
    kubeconfig.merge(kubeconfig.user_file(), merged)
    kubeconfig.forget(home)
    assert (name in kubeconfig.user_file().read_text()) == stays


def test_renamed_cluster_drops_the_entries_of_the_original(pki: Pki, home: Home) -> None:
    kubeconfig.renew(home, content(pki, "copy"))
    assert yaml.safe_load(home.kubeconfig.read_text()) == content(pki, "copy")


def test_unreadable_kubeconfig_is_kept_beside_the_new_one(pki: Pki, home: Home, caplog) -> None:
    home.kubeconfig.write_text("users: [")
    kubeconfig.renew(home, content(pki))
    assert yaml.safe_load(home.kubeconfig.read_text()) == content(pki)
    assert (home.path / "kubeconfig.damaged").read_text() == "users: ["
    assert "kubeconfig.damaged" in caplog.text


def test_purge_keeps_what_was_added_to_the_clusters_kubeconfig_and_so_does_the_next_cluster(pki, home, monkeypatch):
    monkeypatch.setenv("MK8S_HOME", str(home.path.parent))
    expected = customize(home.kubeconfig)
    for section in ("clusters", "users", "contexts"):
        del expected[section][0]
    for _ in range(2):
        inventory.record(home)
        kubeconfig.renew(home, content(pki))
        down("demo", Progress(), purge=True)
        assert os.listdir(home.path) == ["kubeconfig"]
        assert yaml.safe_load(home.kubeconfig.read_text()) == expected


@pytest.mark.parametrize(
    ("text", "left"),
    [
        ("users: [{token: t", ["kubeconfig.damaged"]),
        ("users: [{name: work, user: {client-key-data: a", ["kubeconfig.damaged"]),
        ('{"clusters": [{"name": "mk8s-demo"}], "users": [{"name": "admin@mk', []),
        ("\0", []),
    ],
)
def test_purge_keeps_a_damaged_kubeconfig_that_may_hold_credentials(pki, home, monkeypatch, text, left):
    monkeypatch.setenv("MK8S_HOME", str(home.path.parent))
    inventory.record_location(home)
    home.kubeconfig.write_text(text)
    kubeconfig.renew(home, content(pki))
    down("demo", Progress(), purge=True)
    assert [path.name for path in home.path.glob("*")] == left


def test_locked_kubeconfig_of_the_user_stops_neither_a_renewal_nor_a_purge(pki, home, monkeypatch, capfd):
    # A plain user's purge runs in a fork, whose records caplog would not get.
    monkeypatch.setattr(kubeconfig.log, "handlers", [logging.StreamHandler()])
    monkeypatch.setenv("MK8S_HOME", str(home.path.parent))
    monkeypatch.setattr(userfile, "_LOCK_TIMEOUT", 0)
    inventory.record_location(home)
    path = kubeconfig.user_file()
    kubeconfig.merge(path, content(pki))
    merged = path.read_text()
    Path(f"{path}.lock").touch()
    with pytest.raises(ClusterError, match="is locked"):
        kubeconfig.merge(path, content(pki, "other"))
    pki.certificate("admin").unlink()
    pki.ensure(Request("admin", "kubernetes-admin", organizations=("system:masters",), client=True))
    kubeconfig.renew(home, content(pki))
    down("demo", Progress(), purge=True)
    assert not home.path.exists()
    assert path.read_text() == merged
    warnings = capfd.readouterr().err
    assert "--merge-kubeconfig" in warnings
    assert f"mk8s-demo stays in {path}" in warnings


def test_reset_undoes_changes_to_our_entries_and_keeps_the_others(pki, home):
    customize(home.kubeconfig)
    kubeconfig.reset(home)
    config = Config.load(str(home.kubeconfig))
    assert (config.server, config.namespace) == ("https://127.0.0.1:6443", "default")
    assert Config.load(str(home.kubeconfig), "work").token == "t"


@pytest.mark.root
@pytest.mark.parametrize(("directory_mode", "file_mode"), [(0o700, 0o600), (0o755, 0o600), (0o755, 0o644)])
def test_a_kube_directory_of_root_does_not_stop_a_purge(pki, home, tmp_path, directory_mode, file_mode):
    path = kubeconfig.user_file()
    kubeconfig.merge(path, content(pki))
    path.parent.chmod(directory_mode)
    path.chmod(file_mode)
    for owned in (tmp_path, home.path.parent, home.path, home.kubeconfigs, home.own_kubeconfig):
        os.chown(owned, 4321, 4321)
    if (child := os.fork()) == 0:
        try:
            os.chroot(tmp_path)  # its parents are closed to other users
            os.environ["HOME"] = "/"
            os.setuid(4321)
            kubeconfig.forget(Home("demo", Path("/home")))
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitpid(child, 0)[1] == 0
    assert "mk8s-demo" in path.read_text()


def test_merge_replaces_a_predecessor_but_no_other_cluster_of_that_name(pki, tmp_path):
    path = tmp_path / "config"
    other = content(pki)
    other["clusters"][0]["cluster"] = {"server": "https://far.example:6443", "certificate-authority-data": "b3RoZXI="}
    kubeconfig.save(path, other)
    with pytest.raises(ClusterError, match="mk8s config delete-cluster mk8s-demo"):
        kubeconfig.merge(path, content(pki))
    assert yaml.safe_load(path.read_text()) == other

    other["clusters"][0]["cluster"]["server"] = "https://127.0.0.1:6443"
    kubeconfig.save(path, other)
    kubeconfig.merge(path, content(pki))
    assert Config.load(str(path)).ca == pki.certificate("ca").read_bytes()


@pytest.mark.parametrize("added", [[], [{"name": "work", "user": {"token": "t"}}]])
def test_an_unneeded_remote_kubeconfig_stays_for_what_the_user_added(pki, tmp_path, added):
    home = Home("demo", tmp_path)
    home.create()
    file = home.path / "kubeconfig-remote"
    kubeconfig.save(file, content(pki) | {"users": content(pki)["users"] + added})
    assert remote_access.kubeconfig(home, Spec("demo")) is None
    assert (yaml.safe_load(file.read_text())["users"] if file.exists() else []) == added
