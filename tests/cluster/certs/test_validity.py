"""A certificate that the clock makes invalid is named with its dates, and a CA is never renewed silently."""

import datetime
import shlex
import ssl
import subprocess

import pytest
from cryptography import x509

from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.flags import parse
from minik8s.cli.util import session
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import certificates, keyfiles, validity
from minik8s.cluster.planning.parts import Request
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.transport.wire import ConnectError
from tests.cluster.certs.samples import make


def jump(monkeypatch, days):
    then = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)
    monkeypatch.setattr(certificates, "_now", lambda: then)
    monkeypatch.setattr(validity, "_now", lambda: then)
    return f"this machine's clock says {then:%Y-%m-%d %H:%M:%S} UTC"


@pytest.mark.parametrize(
    ("days", "cause"),
    [(400, "apiserver.crt has expired"), (4000, "ca.crt has expired")],
)
def test_a_jump_of_the_clock_is_named_until_the_certificates_are_renewed(tmp_path, monkeypatch, days, cause):
    make(tmp_path)
    assert validity.of_cluster(tmp_path, "shop") == ""
    clock = jump(monkeypatch, days)
    problem = validity.of_cluster(tmp_path, "shop")
    assert f"{cause}: it is valid from " in problem
    assert clock in problem
    assert problem.endswith("mk8s up --name shop")
    make(tmp_path)
    assert validity.of_cluster(tmp_path, "shop") == ""


def test_a_failed_connection_is_blamed_on_the_clock_only_with_evidence(tmp_path, monkeypatch):
    pki = make(tmp_path)
    pems = pki.certificate("ca").read_bytes(), pki.certificate("admin").read_bytes()
    error = OSError("cannot connect")
    assert validity.of_connection(error, *pems) == validity.of_connection(error, b"", b"") == ""
    jump(monkeypatch, 400)
    assert "client certificate has expired: it is valid from" in validity.of_connection(error, *pems)
    error.__cause__ = ssl.SSLCertVerificationError()
    error.__cause__.verify_code = 10
    assert "the server's certificate is not valid now" in validity.of_connection(error, b"", b"")


@pytest.mark.parametrize("days", [2930, 4000])
def test_a_ca_is_renewed_with_its_key_and_a_warning(tmp_path, monkeypatch, caplog, days):
    pki = make(tmp_path)
    key = pki.key("ca").read_bytes()
    signed = x509.load_pem_x509_certificate(pki.certificate("admin").read_bytes())
    clock = jump(monkeypatch, days)
    assert "ca" in make(tmp_path).made
    assert f"{clock}: renewed it with the same key" in caplog.text
    assert pki.key("ca").read_bytes() == key
    signed.verify_directly_issued_by(x509.load_pem_x509_certificate(pki.certificate("ca").read_bytes()))


def test_an_expired_ca_that_another_has_signed_is_left_alone(tmp_path, monkeypatch):
    pki = make(tmp_path)
    pki.ensure(Request("intermediate", "intermediate", client=True))
    content = pki.certificate("intermediate").read_bytes()
    jump(monkeypatch, 400)
    with pytest.raises(ClusterError, match="another CA has signed it"):
        certificates.Pki(tmp_path).authority("intermediate", "intermediate")
    assert pki.certificate("intermediate").read_bytes() == content


def test_a_command_that_cannot_connect_names_the_clock_instead_of_asking_whether_the_cluster_is_up(
    tmp_path, monkeypatch
):
    pki = make(tmp_path)
    config = Config("https://api:6443", ca=pki.certificate("ca").read_bytes())
    monkeypatch.setattr("minik8s.cli.util.session.load_config", lambda *_: config)
    options = parse(GlobalOptions, ["--kubeconfig=config"])
    assert "is the cluster up?" in session.format_error(ConnectError("refused"), options)
    clock = jump(monkeypatch, -1)
    message = session.format_error(ConnectError("certificate is not yet valid"), options)
    assert clock in message
    assert "is the cluster up?" not in message


def test_a_clock_from_before_the_cluster_changes_nothing_until_the_user_vouches_for_it(tmp_path, monkeypatch):
    make(tmp_path)
    before = {file: file.read_bytes() for file in tmp_path.rglob("*.*")}
    clock = jump(monkeypatch, -1)
    with pytest.raises(ClusterError, match=clock) as raised:
        make(tmp_path)
    assert {file: file.read_bytes() for file in before} == before
    assert f"{clock}; set the clock" in validity.of_cluster(tmp_path, "shop")
    subprocess.run(shlex.split(str(raised.value).rpartition(": ")[2]), check=True)
    assert make(tmp_path).key("ca").read_bytes() == before[tmp_path / "ca.key"]
    assert validity.of_cluster(tmp_path, "shop") == ""


def test_a_boot_in_the_far_future_does_no_lasting_harm(tmp_path, monkeypatch):
    for days in (0, 20_000, 0):
        jump(monkeypatch, days)
        make(tmp_path)
        assert validity.of_cluster(tmp_path, "shop") == ""


def test_only_a_later_certificate_of_the_same_key_is_a_renewal(tmp_path, monkeypatch):
    def read(folder, name="ca"):
        return keyfiles.read_certificate(make(tmp_path / folder).certificate(name))

    old = read("ours")
    jump(monkeypatch, 3600)
    assert certificates.is_renewal_of(read("ours"), old)
    assert not certificates.is_renewal_of(old, read("ours"))
    assert not certificates.is_renewal_of(read("ours", "admin"), old)
    assert not certificates.is_renewal_of(read("theirs"), old)
