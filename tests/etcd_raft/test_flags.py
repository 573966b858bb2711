"""etcd's flags from the command line, the environment and a file are either honoured or rejected with a reason."""

import os
import shlex
from pathlib import Path

import pytest

from minik8s.etcd_raft.server import flags
from minik8s.etcd_raft.server.config import ConfigError, from_flags
from minik8s.etcd_raft.server.flags import FlagError

# The command of a static pod as kubeadm 1.33 writes it.
KUBEADM = shlex.split("""
--advertise-client-urls=https://10.0.0.1:2379 --cert-file=/etc/kubernetes/pki/etcd/server.crt --client-cert-auth=true
--data-dir=/var/lib/etcd --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s
--initial-advertise-peer-urls=https://10.0.0.1:2380 --initial-cluster=cp=https://10.0.0.1:2380
--key-file=/etc/kubernetes/pki/etcd/server.key --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
--listen-metrics-urls=http://127.0.0.1:2381 --listen-peer-urls=https://10.0.0.1:2380 --name=cp
--peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt --peer-client-cert-auth=true --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt --snapshot-count=10000 --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
""")


@pytest.fixture(autouse=True)
def _clean(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith("ETCD_")]:
        monkeypatch.delenv(name)


def test_kubeadm_static_pod_flags_are_accepted() -> None:
    config = from_flags(KUBEADM)
    assert config.name == "cp"
    assert config.initial_corrupt_check
    assert config.progress_notify_seconds == 5
    assert config.client_tls.client_auth
    assert config.peer_tls.client_auth
    assert config.listen_metrics_urls == ["http://127.0.0.1:2381"]
    assert config.notes == []


def test_flags_may_have_a_single_dash() -> None:
    assert from_flags(["-name", "n", "-data-dir=/d"]).data_dir == Path("/d")


def test_environment_variables_supply_missing_flags(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ETCD_NAME", "from-environment")
    monkeypatch.setenv("ETCD_ELECTION_TIMEOUT", "2000")
    monkeypatch.setenv("ETCD_FORCE_NEW_CLUSTER", "true")
    monkeypatch.setenv("ETCD_DATA_DIR", "/shadowed")
    monkeypatch.setenv("ETCD_NONSENSE", "1")
    config = from_flags(["--data-dir=/given"])
    assert (config.name, config.election_ms, config.force_new_cluster) == ("from-environment", 2000, True)
    assert config.data_dir == Path("/given")
    assert any("ETCD_DATA_DIR" in note and "shadowed" in note for note in config.notes)
    assert any("unrecognized environment variable ETCD_NONSENSE" in note for note in config.notes)


def test_invalid_environment_value_is_a_usage_error(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("ETCD_ELECTION_TIMEOUT", "soon")
    with pytest.raises(SystemExit):
        from_flags([])
    assert "--election-timeout" in capsys.readouterr().err


SAMPLE = """
name: 'm1'
data-dir: /var/lib/m1
wal-dir:
snapshot-count: 5000
heartbeat-interval: 200
election-timeout: 2000
quota-backend-bytes: 0
listen-peer-urls: https://localhost:2380
listen-client-urls: https://localhost:2379
max-snapshots: 5
max-wals: 5
cors:
initial-advertise-peer-urls: https://localhost:2380
advertise-client-urls: https://localhost:2379
discovery:
discovery-fallback: 'proxy'
initial-cluster: m1=https://localhost:2380
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-pprof: true
proxy: 'off'
client-transport-security:
  cert-file: c.crt
  key-file: c.key
  client-cert-auth: true
  trusted-ca-file: ca.crt
  auto-tls: false
peer-transport-security:
  cert-file: p.crt
  key-file: p.key
  trusted-ca-file: ca.crt
self-signed-cert-validity: 1
log-level: debug
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
tls-min-version: 'TLS1.3'
"""


def test_config_file_overrides_flags_and_environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "etcd.conf.yml"
    file.write_text(SAMPLE)
    monkeypatch.setenv("ETCD_NAME", "overlooked")
    config = from_flags(["--config-file", str(file), "--name=overlooked"])
    assert config.name == "m1"
    assert config.snapshot_count == 5000
    assert not config.strict_reconfig_check
    assert (config.client_tls.cert, config.client_tls.ca, config.client_tls.client_auth) == ("c.crt", "ca.crt", True)
    assert (config.peer_tls.cert, config.peer_tls.client_auth) == ("p.crt", False)
    assert config.compaction_retention == 3600
    assert config.client_tls.versions == ("TLS1.3", "")
    assert any("--max-wals=5 has no effect" in note for note in config.notes)


def test_a_file_with_an_unknown_key_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "etcd.conf.yml"
    file.write_text("name: a\nnane: b\n")
    with pytest.raises(FlagError, match="'nane' is not a flag"):
        from_flags([f"--config-file={file}"])
    with pytest.raises(FlagError, match="missing"):
        from_flags([f"--config-file={tmp_path / 'missing'}"])


@pytest.mark.parametrize(
    ("argument", "why"),
    [
        ("--unsafe-no-fsync", "always synced to disk"),
        ("--wal-dir=/elsewhere", "the WAL is always in"),
        ("--auth-token=jwt,pub-key=x", "JSON Web Tokens"),
        ("--client-crl-file=x", "revocation lists"),
        ("--peer-cert-allowed-cn=x", "not compared"),
        ("--auto-tls=true", "certificates are not generated"),
        ("--discovery=https://discovery.etcd.io/x", "no discovery"),
        ("--cipher-suites=TLS_RSA_WITH_RC4_128_SHA", "unexpected TLS cipher suite"),
        ("--auto-compaction-retention=soon", "invalid duration"),
        ("--feature-gates=Magic=true", "no such feature"),
        ("--election-timeout=100", "at least 5 times"),
        ("--initial-cluster=default=http://localhost:2380,b=http://localhost:2380", "duplicate URL"),
    ],
)
def test_unsupported_flag_values_are_rejected_with_the_reason(argument: str, why: str) -> None:
    with pytest.raises(FlagError, match=why):
        from_flags([argument])


def test_restricted_flags_accept_their_supported_values() -> None:
    config = from_flags([
        "--pre-vote=true", "--enable-v2=false", "--auth-token=simple", "--cors=*", "--proxy=off", "--log-outputs=stderr",
        "--feature-gates=InitialCorruptCheck=true,Other=false", "--auto-compaction-mode=revision", "--auto-compaction-retention=1000",
        "--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    ])  # fmt: skip
    assert config.initial_corrupt_check
    assert (config.compaction_mode, config.compaction_retention) == ("revision", 1000)
    assert config.client_tls.ciphers == "ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-CHACHA20-POLY1305"


def test_revision_mode_rejects_a_duration_as_retention() -> None:
    with pytest.raises(ConfigError, match="is a duration"):
        from_flags(["--auto-compaction-mode=revision", "--auto-compaction-retention=5m"])


def test_no_flag_is_both_ignored_and_restricted() -> None:
    assert not flags.NO_EFFECT & set(flags.ONLY)


def test_a_config_file_whose_aliases_expand_without_bound_is_refused(tmp_path: Path) -> None:
    levels = [f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]" for n in range(1, 12)]
    file = tmp_path / "etcd.conf.yml"
    file.write_text("\n".join(["a0: &a0 x", *levels]))
    with pytest.raises(FlagError, match=r"etcd\.conf\.yml: .*alias"):
        from_flags([f"--config-file={file}"])


def test_a_section_of_the_config_file_must_be_a_mapping(tmp_path: Path) -> None:
    file = tmp_path / "etcd.conf.yml"
    file.write_text("client-transport-security: on")
    with pytest.raises(FlagError, match="client-transport-security is not a mapping"):
        from_flags([f"--config-file={file}"])
