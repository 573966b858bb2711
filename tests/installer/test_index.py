"""pip's settings, as our own downloads and uv follow them."""

import base64
import os
import ssl
import sys
import threading

import pytest

from minik8s.installer import InstallError
from minik8s.installer.index import download, newest
from minik8s.installer.pipconfig import PipConfig
from minik8s.util.optional import Platform
from tests.apiserver.harness import Pki
from tests.installer.conftest import Index

VERSIONS = ("0.5", "1")
WHEEL = "/files/uv-0.9.0-py3-none-any.whl"


@pytest.fixture(autouse=True)
def no_proxy_of_the_machine(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)


@pytest.mark.parametrize(
    ("glibc", "machine", "expected"),
    [
        ((2, 36), "x86_64", "0.10.0-py3-none-manylinux2014_x86_64.manylinux_2_17_x86_64"),
        ((2, 36), "aarch64", "0.10.0-py3-none-manylinux_2_28_aarch64"),
        ((2, 17), "aarch64", ""),
        ((0, 0), "x86_64", "0.9.0-py3-none-musllinux_1_1_x86_64"),
    ],
)
def test_the_newest_final_wheel_for_the_machine_is_chosen(glibc, machine, expected, monkeypatch):
    monkeypatch.setattr(sys, "platform", "linux")
    names = (
        "0.10.0-py3-none-manylinux2014_x86_64.manylinux_2_17_x86_64", "0.10.0-py3-none-manylinux_2_28_aarch64",
        "0.9.0-py3-none-manylinux_2_17_x86_64", "0.9.0-py3-none-musllinux_1_1_x86_64", "0.12.0-py3-none-macosx_10_12_x86_64",
        "0.12.0rc1-py3-none-any", "1.0.0-py3-none-any", "0.4.0-py3-none-any",
    )  # fmt: skip
    page = (
        "".join(f'<a href="/uv-{name}.whl">' for name in names) + '<a href="/uv-0.11-py3-none-any.whl" data-yanked="">'
    )
    assert newest(page, VERSIONS, Platform((3, 11), glibc, machine)) == (expected and f"/uv-{expected}.whl")


def test_a_mac_gets_its_own_wheel_and_pips_settings_from_the_library(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "platform", "darwin")
    tags = ("macosx_10_12_x86_64", "macosx_11_0_arm64", "musllinux_1_1_x86_64")
    page = "".join(f'<a href="/uv-0.9-py3-none-{tag}.whl">' for tag in tags)
    for machine, tag in (("x86_64", tags[0]), ("arm64", tags[1])):
        assert newest(page, VERSIONS, Platform((3, 11), (0, 0), machine)) == f"/uv-0.9-py3-none-{tag}.whl"
    folder = tmp_path / "Library/Application Support/pip"
    folder.mkdir(parents=True)
    (folder / "pip.conf").write_text("[global]\nindex-url = mirror\n")
    assert PipConfig.load(tmp_path, {"HOME": str(tmp_path)}).index_url == "mirror"


def test_uv_keeps_the_users_own_settings(tmp_path):
    (tmp_path / ".config/uv").mkdir(parents=True)
    (tmp_path / ".config/uv/uv.toml").touch()
    assert PipConfig({}, {"HOME": str(tmp_path)}).uv_settings_flag() == f"--config-file={tmp_path}/.config/uv/uv.toml"


def test_a_private_mirror_needs_pips_certificate_and_gets_the_password_that_no_error_shows(tmp_path):
    pki = Pki(tmp_path / "pki")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*pki.issue("mirror", "mirror", server=True))
    with Index() as index:
        index.socket = context.wrap_socket(index.socket, server_side=True)
        threading.Thread(target=index.serve_forever, args=(0.01,)).start()
        settings = {"index-url": f"https://me:se%40cret@{index.address}/simple/", "timeout": "300"}
        try:
            with pytest.raises(InstallError, match="CERTIFICATE_VERIFY_FAILED") as refusal:
                download(PipConfig(settings, {}), "uv", VERSIONS, tmp_path / "uv.whl")
            download(PipConfig({**settings, "cert": str(pki.ca)}, {}), "uv", VERSIONS, tmp_path / "uv.whl")
        finally:
            index.shutdown()
    assert "cret" not in str(refusal.value)
    assert (tmp_path / "uv.whl").read_bytes() == index.pages[WHEEL]
    assert {header for _, header in index.requests} == {f"Basic {base64.b64encode(b'me:se@cret').decode()}"}


def test_downloads_go_through_pips_proxy_and_a_damaged_one_is_refused(index, tmp_path):
    config = PipConfig({"index-url": f"http://{index.address}/simple", "proxy": index.address, "timeout": "300"}, {})
    index.pages[WHEEL] += b"x"
    with pytest.raises(InstallError, match="sha256 is not the one that the index gives"):
        download(config, "uv", VERSIONS, tmp_path / "uv.whl")
    # Only a proxy is sent whole URLs.
    assert [target for target, _ in index.requests] == [
        f"http://{index.address}{path}" for path in ("/simple/uv/", WHEEL)
    ]


def test_variables_override_the_environments_file_which_overrides_the_users(tmp_path):
    (tmp_path / ".config/pip").mkdir(parents=True)
    (tmp_path / ".config/pip/pip.conf").write_text("[global]\nindex_url = a\ncert = a\nproxy = a\ntimeout = 1\n")
    (tmp_path / "pip.conf").write_text("[global]\ncert = b\nproxy = b\n[freeze]\ntimeout = 2\n")
    settings = PipConfig.load(tmp_path, {"HOME": str(tmp_path), "PIP_PROXY": "c"}).settings
    assert [settings[name] for name in ("index-url", "cert", "proxy", "timeout")] == ["a", "b", "c", "1"]
    assert "cert" not in PipConfig.load(tmp_path, {"HOME": str(tmp_path), "PIP_CONFIG_FILE": os.devnull}).settings


def test_uv_is_given_pips_settings_and_those_without_a_translation_are_named(tmp_path):
    settings = {
        "index-url": "https://me:secret@mirror.test/simple", "extra-index-url": "https://more.test\nfile:///absent",
        "find-links": f"{tmp_path} /absent", "cert": "/ca.pem", "proxy": "proxy.test:3128", "trusted-host": "more.test",
        "constraint": "pins.txt", "quiet": "1",
    }  # fmt: skip
    config = PipConfig(settings, {})
    assert config.untranslated == []
    assert config.uv_arguments() == [
        "--index-strategy=unsafe-best-match",
        f"--find-links={tmp_path}",
        "--constraint=pins.txt",
        "--allow-insecure-host=more.test",
    ]
    assert config.uv_variables() == {
        "UV_EXTRA_INDEX_URL": "https://me:secret@mirror.test/simple",  # uv prefers these, and the lock has their hashes
        "UV_INDEX_URL": "https://more.test",
        "SSL_CERT_FILE": "/ca.pem",
        **dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"), "http://proxy.test:3128"),
    }
    assert PipConfig({"client-cert": "me.pem", "require-hashes": "1"}, {}).untranslated == [
        "client-cert",
        "require-hashes",
    ]
