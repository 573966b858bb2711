"""The Service range, from flags and files to the plan and Compose's certificates."""

import json
import re

import pytest
from cryptography import x509

from minik8s.cluster import ClusterError, pki
from minik8s.cluster.host.firewall import packetfilter
from minik8s.cluster.operations.phases import serviceranges
from minik8s.cluster.planning.config import podnetwork
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.planning.config.files import read
from tests.cluster.specs import stored_spec

CHOSEN = "172.20.8.0/22"
PATCH = json.dumps({"kind": "ClusterConfiguration", "networking": {"serviceSubnet": CHOSEN}})
K3S_ARGUMENTS = [{"arg": "--disable=traefik"}, {"arg": f"--service-cidr={CHOSEN}", "nodeFilters": ["server:*"]}]
COMPOSE = {"bridged": False, "settings": {"compose": {"MK8S_SUBNET_PREFIX": "10.98.3"}}}


def chosen(folder, text, subnet=None, **fields):
    spec = stored_spec("demo", **fields)
    options = UpOptions(service_cidr=text, subnet=subnet)
    serviceranges.choose(spec, Home("demo", folder), options, Progress(quiet=True))
    return spec


@pytest.mark.parametrize(
    "file",
    [
        {"networking": {"serviceSubnet": CHOSEN}},
        {"kubeadmConfigPatches": [PATCH]},
        {"apiVersion": "k3d.io/v1alpha5", "kind": "Simple", "options": {"k3s": {"extraArgs": K3S_ARGUMENTS}}},
    ],
    ids=["kind", "kubeadm", "k3d"],
)
def test_files_choose_the_range_but_do_not_stop_a_cluster_of_an_earlier_release(tmp_path, file):
    config, notes = read(tmp_path, json.dumps(file))
    assert [note for note in notes if "extraArgs[0]" not in note] == []
    assert podnetwork.service_cidr(config, None, notes.append) == CHOSEN
    assert podnetwork.service_cidr(config, Spec("earlier"), notes.append) is None
    assert "created with 10.96.0.0/16" in notes[-1]


def test_nothing_in_the_plan_or_the_filter_keeps_the_default_range(tmp_path):
    spec = chosen(tmp_path, f"fd77::/112,{CHOSEN}", settings={"dual": True, "publish-services": True})
    spec.ports = spec.preferred_ports()
    text = repr(full_plan(spec, Home("demo", tmp_path))) + packetfilter.filter_rules(spec, 4, ["eth0"])
    text += packetfilter.filter_rules(spec, 6, ["eth0"])
    assert not re.search(r"10[.:]96[.:]", text)
    for expected in (f"--service-cluster-ip-range={CHOSEN},fd77::/112", "--cluster-dns=172.20.8.10", "'172.20.8.1'"):
        assert expected in text


@pytest.mark.parametrize(
    ("text", "fields", "error"),
    [
        ("", {}, "is not a range"),
        ("10.0.0.0/8", {}, "from 12 to 28"),
        ("10.1.0.0/29", {}, "from 12 to 28"),
        ("127.0.0.0/16", {}, "no addresses that Services can use"),
        ("10.1.0.0/16,10.2.0.0/16", {}, "at most one range of each"),
        ("fd77::/112", {}, "needs networking.ipFamily: dual"),
        (CHOSEN, {"subnet": "172.20.0.0/16"}, "overlaps --subnet"),
        (CHOSEN, {"settings": {"pod-subnet": "172.20.0.0/16"}}, "overlaps the pod range"),
        ("10.96.0.0/12", COMPOSE, "overlaps the containers' network"),
        ("10.1.0.0/26", COMPOSE, "at least a /24"),
    ],
)
def test_unusable_range_is_refused(tmp_path, text, fields, error):
    with pytest.raises(ClusterError, match=error):
        chosen(tmp_path, text, **fields)


def test_existing_cluster_takes_its_own_range_and_no_other():
    earlier = Spec.from_dict({"name": "earlier"})
    serviceranges.require_unchanged(earlier, UpOptions(service_cidr="10.96.0.0/16"))
    with pytest.raises(ClusterError, match=r"made with the Service range 10\.96\.0\.0/16"):
        serviceranges.require_unchanged(earlier, UpOptions(service_cidr=CHOSEN))


def test_compose_certifies_the_range_and_refuses_another_with_the_line_that_mends_it(tmp_path, monkeypatch, capsys):
    arguments = [f"--folder={tmp_path}", "--apiserver=apiserver-0=10.98.0.20"]
    monkeypatch.setenv("MK8S_SERVICE_CIDR", CHOSEN)
    assert pki.main(arguments) == 0
    certificate = x509.load_pem_x509_certificate((tmp_path / "components/apiserver-0/apiserver.crt").read_bytes())
    assert "172.20.8.1" in str(certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName))
    monkeypatch.delenv("MK8S_SERVICE_CIDR")
    assert pki.main(json.loads((tmp_path / pki.PKI_ARGUMENTS).read_text())) == 0, "as a renewal does"
    assert pki.main(arguments) == 1
    monkeypatch.setenv(*re.search(r"\.env: (\w+)=(\S+)", capsys.readouterr().err).groups())
    assert pki.main(arguments) == 0
