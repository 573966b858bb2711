"""Generated certificates pass strict TLS verification, and are reissued only when needed."""

import datetime
import re
import shlex
import shutil
import socket
import ssl
import stat
import subprocess
import threading
from pathlib import Path

import pytest
from cryptography import x509

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import certificates
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request
from tests.cluster.certs.samples import SERVER, make


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    return make(tmp_path / "pki")


def handshake(server: ssl.SSLContext, client: ssl.SSLContext, name: str) -> dict[str, object]:
    """Run a TLS handshake and return the client certificate that the server saw. Raises either side's error."""
    ours, theirs = socket.socketpair()
    seen: dict[str, object] = {}
    failures: list[BaseException] = []

    def serve() -> None:
        try:
            with server.wrap_socket(theirs, server_side=True) as connection:
                connection.recv(1)
                seen.update(connection.getpeercert() or {})
        except OSError as error:
            failures.append(error)
            theirs.close()

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        with client.wrap_socket(ours, server_hostname=name) as connection:
            connection.send(b"x")
    finally:
        ours.close()
        thread.join()
    if failures:
        raise failures[0]
    return seen


def server_context(pki: Pki, name: str, authority: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pki.certificate(name), pki.key(name))
    context.load_verify_locations(pki.certificate(authority))
    context.verify_mode = ssl.CERT_REQUIRED
    return context


def client_context(pki: Pki, name: str, authority: str) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=str(pki.certificate(authority)))
    context.load_cert_chain(pki.certificate(name), pki.key(name))
    return context


def test_mutual_tls_succeeds_and_exposes_the_client_subject(pki: Pki) -> None:
    peer = handshake(server_context(pki, "apiserver", "ca"), client_context(pki, "admin", "ca"), "localhost")
    assert peer["subject"] == (
        (("organizationName", "system:masters"),),
        (("commonName", "kubernetes-admin"),),
    )


def test_a_name_that_is_not_in_the_certificate_is_refused(pki: Pki) -> None:
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(server_context(pki, "apiserver", "ca"), client_context(pki, "admin", "ca"), "elsewhere.example")


def test_store_rejects_the_admin_certificate(pki: Pki) -> None:
    client = ssl.create_default_context(cafile=str(pki.certificate("etcd/ca")))
    client.load_cert_chain(pki.certificate("admin"), pki.key("admin"))
    with pytest.raises(OSError):
        handshake(server_context(pki, "etcd/member", "etcd/ca"), client, "127.0.0.1")


def test_private_keys_have_mode_0600(pki: Pki) -> None:
    for key in pki.folder.rglob("*.key"):
        assert stat.S_IMODE(key.stat().st_mode) == 0o600, key


def test_private_keys_are_in_sec1_format(pki: Pki) -> None:
    for name in ("admin", "apiserver", "ca", "etcd/member", "sa"):
        assert pki.key(name).read_text().startswith("-----BEGIN EC PRIVATE KEY-----\n"), name


def test_valid_certificates_are_not_reissued(pki: Pki) -> None:
    again = make(pki.folder)
    assert again.made == []


def test_certificate_is_reissued_when_a_san_is_added(pki: Pki) -> None:
    again = Pki(pki.folder)
    again.authority("ca", "test-ca")
    more = Request("apiserver", "kube-apiserver", sans=("localhost", "127.0.0.1", "10.64.0.1"), server=True)
    again.ensure(more)
    assert again.made == ["apiserver"]
    handshake(server_context(again, "apiserver", "ca"), client_context(again, "admin", "ca"), "10.64.0.1")


@pytest.mark.parametrize(("days", "renewed"), [(240, []), (245, ["admin", "apiserver", "etcd/member"])])
def test_certificate_is_renewed_when_a_third_of_its_lifetime_is_left(
    pki: Pki, monkeypatch: pytest.MonkeyPatch, days: int, renewed: list[str]
) -> None:
    then = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)
    monkeypatch.setattr(certificates, "_now", lambda: then)
    assert sorted(make(pki.folder).made) == renewed


def test_certificates_issued_in_the_past_are_reissued(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    then = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=3650)
    monkeypatch.setattr(certificates, "_now", lambda: then)
    made = make(tmp_path)
    monkeypatch.undo()
    assert sorted(make(made.folder).made) == sorted(name for name in made.made if name != "sa")


def test_new_ca_reissues_the_certificates_of_the_old_one(pki: Pki, caplog: pytest.LogCaptureFixture) -> None:
    pki.certificate("ca").unlink()
    pki.key("ca").unlink()
    again = make(pki.folder)
    assert sorted(again.made) == ["admin", "apiserver", "ca"]
    assert f"{pki.key('ca')} was missing: made a new key" in caplog.text


def test_new_folder_gets_its_keys_without_a_warning(tmp_path, caplog):
    make(tmp_path)
    assert caplog.text == ""


def test_lost_ca_certificate_is_made_again_so_that_old_and_new_copies_both_work(pki, tmp_path):
    old = Pki(shutil.copytree(pki.folder, tmp_path / "old"))
    pki.certificate("ca").write_bytes(b"")
    again = Pki(pki.folder)
    again.authority("ca", "the name of a renamed cluster")
    again.ensure(SERVER)
    assert again.made == ["ca"]
    assert handshake(server_context(again, "apiserver", "ca"), client_context(old, "admin", "ca"), "localhost")


@pytest.mark.parametrize("damage", ["empty", "missing", "another key"])
def test_damaged_ca_key_is_named_and_nothing_is_replaced(pki, damage):
    pki.key("ca").unlink()
    if damage != "missing":
        pki.key("ca").write_bytes(b"" if damage == "empty" else pki.key("admin").read_bytes())
    before = {file: file.read_bytes() for file in pki.folder.rglob("*.*")}
    with pytest.raises(ClusterError, match=re.escape(str(pki.key("ca")))):
        make(pki.folder)
    assert {file: file.read_bytes() for file in pki.folder.rglob("*.*")} == before


def test_one_command_clears_all_keys_that_a_power_cut_emptied(pki):
    for file in pki.folder.rglob("*.*"):
        file.write_bytes(b"")
    with pytest.raises(ClusterError) as raised:
        make(pki.folder)
    [remedy] = re.findall(r"^  (rm .*)$", str(raised.value), re.MULTILINE)
    subprocess.run(shlex.split(remedy), check=True)
    assert sorted(make(pki.folder).made) == sorted(pki.made)


@pytest.mark.parametrize(("file", "name"), [("admin.key", "admin"), ("sa.pub", "sa")])
def test_derived_file_is_made_again_under_the_same_roots(pki, file, name):
    roots = [pki.key(root).read_bytes() for root in ("ca", "sa")]
    (pki.folder / file).write_bytes(b"")
    assert make(pki.folder).made == [name]
    assert (pki.folder / file).read_bytes().startswith(b"-----BEGIN")
    assert [pki.key(root).read_bytes() for root in ("ca", "sa")] == roots


def test_corrupt_certificate_is_reissued(pki: Pki) -> None:
    pki.certificate("admin").write_text("-----BEGIN CERTIFICATE-----\nnonsense\n")
    assert make(pki.folder).made == ["admin"]


def test_certificates_have_the_extensions_that_upstream_verifies(pki: Pki) -> None:
    server = x509.load_pem_x509_certificate(pki.certificate("apiserver").read_bytes())
    usage = server.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert [u._name for u in usage] == ["serverAuth"]
    assert server.extensions.get_extension_for_class(x509.BasicConstraints).value.ca is False
    assert server.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier)


def test_a_node_name_that_does_not_fit_a_certificate_is_refused() -> None:
    assert certificates.name_of(f"system:node:{'n' * 52}", ())
    with pytest.raises(ClusterError, match="use a shorter name"):
        certificates.name_of(f"system:node:{'n' * 53}", ())
