"""pip's settings, as our own downloads and uv follow them."""

import base64
import os
import platform
import ssl
import sys
import threading
from unittest import mock

import pytest

from minik8s.installer.index import Index, pip_settings
from tests.apiserver.harness import Pki
from tests.installer import conftest

WHEEL = "/files/uv-0.9.0-py3-none-any.whl"


@pytest.fixture(autouse=True)
def only_a_home(tmp_path):
    with mock.patch.dict(os.environ, {"HOME": str(tmp_path), "PIP_CONFIG_FILE": os.devnull}, clear=True):
        yield


def download(server, folder, **settings):
    os.environ.update({f"PIP_{name.upper()}": str(value) for name, value in {"timeout": 300, **settings}.items()})
    return Index(folder).download(f"uv==0.9.0 --hash={server.hashes['uv==0.9.0'][0]}").read()


@pytest.mark.parametrize(
    ("system", "libc", "machine", "tag"),
    [
        ("linux", "glibc", "x86_64", "manylinux_2_17_x86_64.manylinux2014_x86_64"),
        ("linux", "glibc", "aarch64", "manylinux_2_17_aarch64.manylinux2014_aarch64.musllinux_1_1_aarch64"),
        ("linux", "", "aarch64", "manylinux_2_17_aarch64.manylinux2014_aarch64.musllinux_1_1_aarch64"),
        ("linux", "musl", "x86_64", "musllinux_1_1_x86_64"),
        ("darwin", "", "x86_64", "macosx_10_12_x86_64"),
        ("darwin", "", "arm64", "macosx_11_0_arm64"),
    ],
)
def test_the_wheel_for_the_machine_is_chosen(system, libc, machine, tag, index, tmp_path, monkeypatch):
    others = ("manylinux_2_17_x86_64", "manylinux_2_28_aarch64", "musllinux_1_1_x86_64", "macosx_10_12_x86_64")
    files = [f"/uv-0.9.0-py3-none-{each}.whl" for each in (*(o for o in others if o not in tag), tag)]
    index.pages |= dict.fromkeys(files, index.pages[WHEEL])
    index.pages["/simple/uv/"] = "".join(f'<a href="{file}#sha256=0">' for file in files).encode()
    monkeypatch.setattr(sys, "platform", system)
    monkeypatch.setattr(platform, "libc_ver", lambda: (libc, ""))
    monkeypatch.setattr(platform, "machine", lambda: machine)
    download(index, tmp_path, index_url=f"http://{index.address}/simple")
    assert index.requests[-1][0] == files[-1]


def test_a_private_mirror_needs_pips_certificate_and_gets_the_password_that_no_error_shows(tmp_path):
    pki = Pki(tmp_path / "pki")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*pki.issue("mirror", "mirror", server=True))
    with conftest.Index() as index:
        index.socket = context.wrap_socket(index.socket, server_side=True)
        threading.Thread(target=index.serve_forever, args=(0.01,)).start()
        try:
            with pytest.raises(LookupError, match="CERTIFICATE_VERIFY_FAILED") as refusal:
                download(index, tmp_path, index_url=f"https://me:se%40cret@{index.address}/simple/")
            assert download(index, tmp_path, cert=pki.ca) == index.pages[WHEEL]
        finally:
            index.shutdown()
    assert "cret" not in str(refusal.value)
    assert {header for _, header in index.requests} == {f"Basic {base64.b64encode(b'me:se@cret').decode()}"}


def test_each_server_gets_only_its_own_password(index, tmp_path):
    elsewhere = f"localhost:{index.server_port}"
    index.pages["/simple/uv/"] = f'<a href="http://{elsewhere}{WHEEL}">'.encode()
    download(index, tmp_path, index_url=f"http://me:secret@{index.address}/simple")
    assert index.requests[-1] == (WHEEL, None)
    (tmp_path / "netrc").write_text("machine localhost login you password other\n")
    os.environ["NETRC"] = str(tmp_path / "netrc")
    download(index, tmp_path)
    assert index.requests[-1] == (WHEEL, f"Basic {base64.b64encode(b'you:other').decode()}")


def test_downloads_go_through_pips_proxy_and_a_damaged_one_is_refused(index, tmp_path):
    index.pages[WHEEL] += b"x"
    with pytest.raises(LookupError, match="another hash"):
        download(index, tmp_path, index_url=f"http://{index.address}/simple", proxy=index.address)
    # Only a proxy is sent whole URLs.
    assert [target for target, _ in index.requests] == [
        f"http://{index.address}{path}" for path in ("/simple/uv/", WHEEL)
    ]


def test_an_extra_index_on_disk_supplies_what_the_first_lacks(index, tmp_path):
    (tmp_path / "simple/uv").mkdir(parents=True)
    (tmp_path / "simple/uv/index.html").write_text('<a href="../../uv-0.9.0-py3-none-any.whl">')
    (tmp_path / "uv-0.9.0-py3-none-any.whl").write_bytes(index.pages[WHEEL])
    settings = {"index_url": f"http://{index.address}/empty", "extra_index_url": (tmp_path / "simple").as_uri()}
    assert download(index, tmp_path, **settings) == index.pages[WHEEL]


@pytest.mark.parametrize("folder", [".config/pip", ".pip", "Library/Application Support/pip"])
def test_variables_override_the_environments_file_which_overrides_the_users(tmp_path, folder):
    (tmp_path / folder).mkdir(parents=True)
    (tmp_path / folder / "pip.conf").write_text("[global]\nindex_url = a\ncert = a\nproxy = a\ndefault-timeout = 1\n")
    (tmp_path / "pip.conf").write_text("[install]\ncert = b\nproxy = b\n[freeze]\ntimeout = 2\n")
    assert "cert" not in pip_settings(tmp_path)
    os.environ.update(PIP_CONFIG_FILE="", PIP_PROXY="c")
    assert [pip_settings(tmp_path)[name] for name in ("index-url", "cert", "proxy", "timeout")] == ["a", "b", "c", "1"]


def test_uv_is_given_pips_settings(tmp_path):
    os.environ.update(
        PIP_INDEX_URL="https://me:secret@mirror.test/simple", PIP_EXTRA_INDEX_URL="https://more.test\nfile:///absent",
        PIP_FIND_LINKS=f"{tmp_path} /absent", PIP_CERT="/ca.pem", PIP_PROXY="proxy.test:3128",
        PIP_TRUSTED_HOST="more.test", PIP_CONSTRAINT="pins.txt", PIP_CLIENT_CERT="me.pem",
    )  # fmt: skip
    Index(tmp_path)
    assert {name: value for name, value in os.environ.items() if not name.startswith(("PIP_", "HOME", "PYTEST_"))} == {
        "UV_EXTRA_INDEX_URL": "https://me:secret@mirror.test/simple",  # uv prefers these, and the lock has their hashes
        "UV_INDEX_URL": "https://more.test",
        "UV_INDEX_STRATEGY": "unsafe-best-match",
        "UV_FIND_LINKS": tmp_path.as_uri(),
        "UV_CONSTRAINT": "pins.txt",
        "UV_INSECURE_HOST": "more.test",
        "SSL_CERT_FILE": "/ca.pem",
        "SSL_CLIENT_CERT": "me.pem",
        **dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"), "http://proxy.test:3128"),
    }
