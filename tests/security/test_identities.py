"""Tests that each component holds only its own credentials."""

import re
from collections import defaultdict
from pathlib import Path

import pytest
import yaml

from minik8s.cluster import pki
from minik8s.cluster.planning.plan import plan
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.testing import Cluster
from tests.e2e.running import ROOT

SERVICES = yaml.safe_load((ROOT / "docker-compose.yml").read_text())["services"]


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """What the Compose file's first service writes."""
    folder = tmp_path_factory.mktemp("pki")
    command = re.sub(r"\$\{\w+:-(.*?)\}", r"\1", SERVICES["pki"]["command"]).split()
    assert command[:3] == ["python", "-m", "minik8s.cluster.pki"]
    assert pki.main([word if word != "/pki" else str(folder) for word in command[3:]]) == 0
    return folder


def test_compose_components_do_not_share_private_keys(written: Path) -> None:
    holders = defaultdict(set)
    for key in written.rglob("*.key"):
        holders[key.read_bytes()].add(str(key.relative_to(written)))
    shared = {frozenset(names) for names in holders.values() if len(names) > 1}
    everywhere = "components/{}/{}"
    assert shared == {
        # Signs certificates: the controller managers, for CertificateSigningRequests.
        frozenset({"ca.key", *(everywhere.format(f"controllers-{n}", "ca.key") for n in (0, 1))}),
        # Signs tokens.
        frozenset(
            {
                "sa.key",
                *(everywhere.format(f"{name}-{n}", "sa.key") for name in ("controllers", "apiserver") for n in (0, 1)),
            }
        ),
    }


def test_each_compose_service_mounts_only_its_own_directory(written: Path) -> None:
    """The directory also holds every file that the service's command names."""
    made = dict(volume.split(":") for volume in SERVICES["pki"]["volumes"])
    assert "volumes" not in SERVICES["apiserver-lb"]
    assert SERVICES["registry"]["volumes"] == ["registry:/var/lib/registry"]
    for name, service in SERVICES.items():
        if name in ("pki", "apiserver-lb", "registry"):
            continue
        at = {volume.split(":")[0]: volume.split(":")[1:] for volume in service["volumes"]}
        if name == "admin":  # it keeps this volume from being pruned, and its engine's socket opens it anyway
            assert at.pop("pki") == ["/mnt/pki", "ro"]
        assert [v for v in at if v.startswith("pki")] == [f"pki-{name}"]
        assert at[f"pki-{name}"] == ["/pki", "ro"]
        assert made[f"pki-{name}"] == f"/pki/components/{name}"
        named = re.findall(r"=/pki/(\S+?)'?(?=\s|$)", service["command"])
        assert len(named) >= 1
        for file in named:
            assert (written / "components" / name / file).is_file(), f"{name}: {file}"


def test_each_local_component_is_configured_with_only_its_own_keys(tmp_path: Path) -> None:
    spec = Spec("x", nodes=2, etcd=3, apiservers=2)
    spec.ports = spec.preferred_ports()
    readers = defaultdict(set)
    for process in plan(spec, Home("x", tmp_path)).processes:
        for flag in process.flags:
            value = flag.partition("=")[2]
            if value.endswith(".key") or "/kubeconfigs/" in value:
                readers[Path(value).name].add(process.name)
    both = {"apiserver-0", "apiserver-1"}
    assert {name: who for name, who in readers.items() if len(who) > 1} == {
        "apiserver.key": both,
        "apiserver-etcd-client.key": both,
        "apiserver-kubelet-client.key": both,
        "front-proxy-client.key": both,
        "sa.key": {*both, "controllers"},
        **{f"proxy-{node}": {f"proxy-{node}", f"kubelet-{node}"} for node in spec.node_names},  # for the routes
    }
    assert readers["ca.key"] == {"controllers"}


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
def test_cluster_keys_are_unreadable_by_other_host_users(cluster: Cluster) -> None:
    assert cluster.home.path.stat().st_mode & 0o077 == 0
    secrets = [*cluster.home.pki.rglob("*.key"), *cluster.home.kubeconfigs.iterdir(), cluster.home.kubeconfig]
    assert len(secrets) > 10
    for secret in secrets:
        assert secret.stat().st_mode & 0o077 == 0, secret
