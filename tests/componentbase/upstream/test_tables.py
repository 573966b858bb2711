"""Each of upstream's flags and configuration fields is implemented, accepted, or refused with a reason."""

import dataclasses
import importlib
import json
import re
import tomllib
from pathlib import Path

import pytest

from minik8s.componentbase import upstream
from minik8s.etcd_raft.server import flags as etcd_flags
from minik8s.util.formats import reader

NAMES = tomllib.loads(Path(__file__).with_name("names.toml").read_text())
KUBEADM = reader.load_file(Path(__file__).with_name("kubeadm.yaml"))
COMPONENTS = ("apiserver", "controllers", "scheduler", "kubelet", "proxy")
KUBELET = ["--kubeconfig=none", "--node-ip=127.0.0.1", "--hostname-override=node"]


def options(component):
    return importlib.import_module(f"minik8s.{component}.options")


def config(folder, document):
    (folder / "config.yaml").write_text(json.dumps(document))
    return f"--config={folder}/config.yaml"


@pytest.mark.parametrize("component", COMPONENTS)
def test_table_has_all_of_upstreams_flags_and_agrees_with_the_component(component):
    table = list(upstream.settings(component))
    fields = [field for field in dataclasses.fields(options(component).Options) if field.metadata]
    declared = {field.metadata["name"] or field.name.replace("_", "-") for field in fields} | {"config", "help"}
    names = set(NAMES[component]["flags"].split())
    assert names <= {setting.flag for setting in table}
    assert upstream.unimplemented_flags(component).keys().isdisjoint(declared)
    assert {setting.flag for setting in table if setting.status == "implemented"} <= declared | {""}
    for setting in table:
        assert setting.status in ("implemented", "fixed", "guarded", "ignored", "unapplied")
        assert setting.status == "implemented" or setting.reason


@pytest.mark.parametrize("component", ["scheduler", "kubelet", "proxy"])
def test_table_has_each_of_upstreams_fields_once(component):
    listed = [setting.field for setting in upstream.settings(component)]
    for path in NAMES[component]["fields"].split():
        assert sum(f"{path}.".startswith(f"{field}.") for field in listed) == 1, path


@pytest.mark.parametrize("component", COMPONENTS)
def test_no_access_control_is_ignored(component):
    restricting = re.compile("anonymous|authoriz|^admission|-ttl$|^tls|^client-ca|encryption|handler|read-only-port")
    for setting in upstream.settings(component):
        if restricting.search(setting.flag or setting.field.lower()) and setting.flag != "kubelet-read-only-port":
            assert setting.status not in ("ignored", "unapplied"), setting
            assert "*" not in setting.values, setting


def test_kubeadms_commands_are_accepted():
    commands = KUBEADM["commands"]
    assert etcd_flags.parse(commands["etcd"], {})[0].client_cert_auth
    assert options("apiserver").read(commands["apiserver"]).kubelet_preferred_address_types[-1] == "Hostname"
    assert options("scheduler").read(commands["scheduler"]).restricts_callers
    assert options("controllers").read(commands["controllers"]).restricts_callers


def test_zeros_in_kubeadms_configurations_are_the_defaults(tmp_path, capsys):
    kubelet = options("kubelet").read([*KUBELET, config(tmp_path, KUBEADM["kubelet"] | {"maxPods": 0})])
    assert (kubelet.max_pods, kubelet.runtime_endpoint, kubelet.healthz_port) == (110, "native://", 10248)
    assert (kubelet.minimum_image_ttl_duration, kubelet.eviction_pressure_transition_period) == (120, 300)
    proxy = options("proxy").read([config(tmp_path, KUBEADM["proxy"])])
    assert proxy == options("proxy").read(["--kubeconfig=/var/lib/kube-proxy/kubeconfig.conf"])
    [warning] = capsys.readouterr().err.splitlines()
    assert "rotateCertificates has no effect" in warning


def test_zero_in_a_pointer_field_counts_and_paths_start_at_the_file(tmp_path):
    fields = {"seccompDefault": False, "resolvConf": "", "authorization": None, "staticPodPath": "pods"}
    kubelet = options("kubelet").read([*KUBELET, config(tmp_path, KUBEADM["kubelet"] | fields)])
    assert (kubelet.seccomp_default, kubelet.resolv_conf, kubelet.pod_manifest_path) == (False, "", f"{tmp_path}/pods")


def test_values_that_describe_the_component_are_accepted_silently(tmp_path, capsys):
    read = options("scheduler").read
    given = ["--profiling=0", "--pod-max-in-unschedulable-pods-duration", "300s", "--feature-gates=WatchList=true"]
    assert read([*given, config(tmp_path, {"contention-profiling": False})]) == read([])
    document = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    document |= {"enableProfiling": False, "clientConnection": {"qps": 0, "kubeconfig": "/k"}}
    assert read([config(tmp_path, document)]).kubeconfig == "/k"
    assert not capsys.readouterr().err


@pytest.mark.parametrize(
    ("argument", "error"),
    [
        ("--contention-profiling", "not supported: true; there are no such debugging endpoints; use false"),
        ("--enable-debugging-handlers=false", "--enable-debugging-handlers: not supported: false"),
        ("--feature-gates=WatchList=true,Magic=true", "not supported: Magic=true;"),
        ("--read-only-prot=0", "unrecognized arguments: --read-only-prot"),
        ("--tls-cipher-suites=TLS_MAGIC", "unknown suite TLS_MAGIC"),
        ("--tls-cipher-suites=TLS_RSA_WITH_RC4_128_SHA", "weak suites are never offered"),
        ("--kube-reserved=cpu=-1", "want cpu=500m"),
    ],
)
def test_other_values_are_refused_with_the_reason(argument, error, capsys):
    with pytest.raises(SystemExit):
        options("kubelet").read([*KUBELET, argument])
    assert error in capsys.readouterr().err


def test_store_knows_all_of_etcds_flags():
    assert set(NAMES["etcd"]["flags"].split()) <= etcd_flags.NAMES
