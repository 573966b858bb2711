"""``--cert-dir``: the serving certificate is taken from there, or generated."""

import ssl

import pytest
from cryptography import x509

from minik8s.apiserver import component, options

FLAGS = ["--etcd-servers=http://127.0.0.1:1", "--client-ca-file=ca.crt", "--bind-address=127.0.0.2"]


def test_generated_certificate_names_the_server_and_its_key_is_private(tmp_path):
    component._generate_certificate(options.read([*FLAGS, f"--cert-dir={tmp_path}/new"]))
    certificate, key = tmp_path / "new/apiserver.crt", tmp_path / "new/apiserver.key"
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificate, key)
    [names] = x509.load_pem_x509_certificate(certificate.read_bytes()).extensions
    assert {"localhost", "127.0.0.2", "10.96.0.1"} <= {str(name.value) for name in names.value}
    assert key.stat().st_mode & 0o777 == 0o600


def test_explicit_files_win_over_the_directory():
    read = options.read([*FLAGS, "--cert-dir=dir", "--tls-cert-file=a", "--tls-private-key-file=b"])
    assert (read.tls_cert_file, read.tls_private_key_file) == ("a", "b")


def test_a_certificate_or_a_directory_is_required(capsys):
    with pytest.raises(SystemExit):
        options.read(FLAGS)
    assert "or else --cert-dir" in capsys.readouterr().err
