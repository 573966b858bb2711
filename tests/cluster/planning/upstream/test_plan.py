"""The plan of a cluster with upstream binaries. ``python -m tests.cluster.planning.upstream.binaries`` runs the real ones."""

import json
import sys

import pytest

from minik8s.apiserver.poststarthooks import additions
from minik8s.cluster.certs import credentials
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.upstream.selection import BINARIES
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.variants import Rootless
from minik8s.controllers import options as controller_options
from minik8s.proxy import options as proxy_options
from tests.cluster.planning.upstream.flags import HOME, flags
from tests.cluster.specs import stored_spec

ALL = {component: f"/k/{binary}" for component, binary in BINARIES.items()}


def spec_of(upstream, nodes=1, **settings):
    spec = stored_spec("demo", nodes=nodes, settings={"upstream": upstream, **settings} if upstream else settings)
    spec.ports = spec.preferred_ports()
    return spec


def processes(upstream, nodes=1, **settings):
    return {process.name: process for process in full_plan(spec_of(upstream, nodes, **settings), HOME).processes}


@pytest.mark.parametrize(
    ("component", "changed"),
    [
        ("apiserver", {"apiserver-0", "published"}),
        ("scheduler", {"scheduler"}),
        ("controllers", {"controllers", "provisioner"}),
        ("proxy-node-2", {"proxy-node-2", "dns-node-2"}),
        ("kubelet-node-2", {"kubelet-node-2", "containerd-node-2", "cni-node-2", "controllers"}),
    ],
)
def test_a_swap_leaves_the_other_processes_alone(component, changed):
    ours = processes({}, 2)
    swapped = processes({component: "/k/binary"}, 2)
    assert {name for name in swapped if swapped[name] != ours.get(name)} == changed
    assert ours.keys() <= swapped.keys()


def test_the_binary_is_the_command_except_that_the_kubelet_has_a_launcher():
    found = processes(ALL)
    assert found["scheduler"].command == ["/k/kube-scheduler", *found["scheduler"].flags]
    assert found["kubelet-node-1"].command[:4] == [sys.executable, "-m", "minik8s.kubelet.upstream", "/k/kubelet"]


def test_upstream_gets_none_of_the_flags_that_only_ours_have():
    found = processes(ALL, dual=True)
    assert not flags(found["apiserver-0"]).keys() & {"cluster-dns", "default-storage-class", "default-ingress-class"}
    only_ours = {"cluster-dns", "host-address", "ingress-address", "pod-bridge-interface"}
    assert not flags(found["proxy-node-1"]).keys() & only_ours
    assert "cluster-cidr" not in flags(found["kubelet-node-1"])


def test_upstream_is_as_closed_as_ours_where_its_defaults_are_open():
    found = processes(ALL)
    kubelet = flags(found["kubelet-node-1"])
    assert [kubelet[name] for name in ("anonymous-auth", "authorization-mode", "read-only-port")] == [
        "false",
        "Webhook",
        "0",
    ]
    assert "--enable-admission-plugins=NodeRestriction" in found["apiserver-0"].flags


def test_the_users_flags_win():
    given = {"kubelet": ["--eviction-hard=pid.available<1%"], "apiserver": ["--allow-privileged=false"]}
    found = processes(ALL, flags=given)
    assert [flag for flag in found["kubelet-node-1"].flags if "eviction-hard" in flag] == given["kubelet"]
    assert flags(found["apiserver-0"])["allow-privileged"] == "false"


def test_each_upstream_kubelet_has_a_containerd_of_its_own_in_its_network():
    found = processes(ALL, 2)
    for node in ("node-1", "node-2"):
        kubelet, containerd, agent = (found[f"{part}-{node}"] for part in ("kubelet", "containerd", "cni"))
        home = f"/h/demo/nodes/{node}/upstream"
        assert flags(containerd)["home"] == flags(agent)["containerd-home"] == home
        assert flags(kubelet)["container-runtime-endpoint"] == f"unix://{home}/cri.sock"
        assert flags(kubelet)["root-dir"] == f"{home}/kubelet"
        assert kubelet.namespace == containerd.namespace == agent.namespace == f"mk8s0-demo-{node}"


def test_ours_keep_dns_and_local_volumes_without_the_flags_meant_for_upstream():
    found = processes(ALL, proxy="nftables", flags={"proxy": ["--profiling"], "controllers": ["--profiling"]})
    dns = proxy_options.read(found["dns-node-1"].flags)
    assert (dns.proxy_mode, dns.cluster_dns) == ("none", "10.96.0.10")
    assert flags(found["proxy-node-1"])["proxy-mode"] == "nftables"
    provisioner = controller_options.read(found["provisioner"].flags)
    assert (provisioner.controllers, provisioner.local_volume_nodes) == ("local-volume-provisioner", ("node-1",))


def test_beside_hollow_nodes_ours_assign_pod_cidrs_because_upstream_would_exit():
    found = processes(ALL, hollow={"nodes": "3"}, flags={"controllers": ["--node-cidr-mask-size=25"]})
    assert flags(found["controllers"])["controllers"] == "*,-node-ipam-controller"
    provisioner = controller_options.read(found["provisioner"].flags)
    assert provisioner.controllers == "local-volume-provisioner,node-ipam-controller"
    assert provisioner.cluster_cidr == flags(found["controllers"])["cluster-cidr"]
    assert provisioner.node_cidr_mask_size == 25


def test_upstreams_kubeconfig_names_its_certificate_so_that_a_renewal_reaches_it(tmp_path):
    home = Home("demo", tmp_path)
    home.create()
    spec = spec_of({"scheduler": "/s"}, nodes=0)
    credentials.write(spec, home, full_plan(spec, home))
    theirs, ours = (json.loads((home.kubeconfigs / name).read_text()) for name in ("scheduler", "controllers"))
    assert theirs["users"][0]["user"]["client-certificate"] == str(home.pki / "scheduler.crt")
    assert "client-certificate-data" in ours["users"][0]["user"]


def test_upstreams_api_server_gets_the_objects_that_ours_would_create():
    names = {f"{obj['kind']}/{obj['metadata']['name']}" for obj in additions.objects("standard", "10.96.0.10")}
    assert names >= {
        "StorageClass/standard",
        "IngressClass/standard",
        "Service/kube-dns",
        "ClusterRole/minik8s:network-policies",
        "ClusterRoleBinding/minik8s:kube-apiserver-kubelet-client",
    }


def test_upstreams_api_server_refuses_external_ips_unless_the_plugin_is_disabled():
    refusal = "--enable-admission-plugins=DenyServiceExternalIPs"
    disabled = {"apiserver": ["--disable-admission-plugins=DenyServiceExternalIPs"]}
    assert refusal in processes(ALL)["apiserver-0"].flags
    assert refusal not in processes(ALL, flags=disabled)["apiserver-0"].flags


def test_the_uid_header_that_old_releases_refuse_is_set_only_by_the_user():
    flag = "--requestheader-uid-headers=X-Remote-Uid"
    assert flag not in processes(ALL)["apiserver-0"].flags
    assert flag in processes(ALL, flags={"apiserver": [flag]})["apiserver-0"].flags


def test_without_root_the_port_of_upstreams_api_server_is_relayed():
    spec = spec_of({"apiserver": "/k/binary"})
    spec.network = Rootless()
    spec.ports = spec.preferred_ports()
    planned = {process.name: process for process in full_plan(spec, HOME).processes}
    assert not planned["apiserver-0"].listens
    assert "tcp:127.0.0.1:6443:127.0.0.1:6443" in flags(planned["published"])["publish"].split(",")
    assert planned["published"].tier == planned["apiserver-0"].tier
