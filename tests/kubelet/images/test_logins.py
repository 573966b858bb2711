"""Which of the user's logins a pull tries, what its error says about them, and what a plain user may read."""

import base64
import json
import os
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import pytest

from minik8s.api.pullcauses import PullCause
from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.images.references import parse
from minik8s.kubelet.cri.containerd import settings
from minik8s.kubelet.cri.native.imagestore import hosts
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.images.logins import sources
from tests.kubelet.images.registry_server import FakeRegistry, build, tar_of

DOCKER = ".docker/config.json"
PODMAN = "run/containers/auth.json"
NOBODY = 65534


def encoded(login):
    return base64.b64encode(login.encode()).decode()


def log_in(file, logins):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps({"auths": {key: {"auth": encoded(login)} for key, login in logins.items()}}))


@dataclass
class TokenRegistry(FakeRegistry):
    """Anyone may pull from ``public``, and ``me:right`` from ``private``. Any other login gets ``refusal``."""

    refusal: int = 403

    def _answer(self, target, headers):
        given = headers.get("authorization", "")
        if target.startswith("/token"):
            tokens = {"": b'{"token": "guest"}', f"Basic {encoded('me:right')}": b'{"token": "member"}'}
            return (200, {}, tokens[given], len(tokens[given])) if given in tokens else (self.refusal, {}, b"", 0)
        if not given or ("/private/" in target and given != "Bearer member"):
            return 401, {"WWW-Authenticate": f'Bearer realm="http://127.0.0.1:{self.port}/token"'}, b"", 0
        return super()._answer(target, headers)


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    for name in ("DOCKER_CONFIG", "REGISTRY_AUTH_FILE", "XDG_CONFIG_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path / "run"))
    return tmp_path


@pytest.fixture
async def registry():
    async with TokenRegistry() as registry:
        for repository in ("public", "private"):
            registry.add(repository, "1", build([tar_of(("name", repository.encode()))]))
        registry.host = f"127.0.0.1:{registry.port}"
        yield registry


@pytest.fixture
def store(tmp_path):
    return ImageStore(str(tmp_path / "store"))


@pytest.mark.parametrize("refusal", [400, 401, 403])
async def test_an_expired_login_does_not_block_a_public_image(home, registry, store, caplog, refusal):
    registry.refusal = refusal
    log_in(home / DOCKER, {registry.host: "me:expired"})
    assert await store.pull(f"{registry.host}/public:1")
    assert f"with the login of me in {home / DOCKER}" in caplog.text


async def test_podmans_login_is_tried_after_dockers(home, registry, store):
    log_in(home / DOCKER, {registry.host: "me:expired"})
    log_in(home / PODMAN, {f"{registry.host}/private": "me:right"})
    assert await store.pull(f"{registry.host}/private:1")


async def test_a_refusal_names_each_login_and_its_file_but_no_password(home, registry, store):
    log_in(home / DOCKER, {registry.host: "me:secret1"})
    log_in(home / PODMAN, {registry.host: "you:secret2"})
    with pytest.raises(RuntimeServiceError) as raised:
        await store.pull(f"{registry.host}/private:1")
    first, second, last = str(raised.value).split("; ")
    assert first.startswith(f"with the login of me in {home / DOCKER}: failed to authorize")
    assert f"docker login {registry.host}" in first
    assert second.startswith(f"with the login of you in {home / PODMAN}: ")
    assert f"podman login {registry.host}" in second
    assert last.startswith("without a login: pull access denied")
    assert "secret" not in str(raised.value)
    assert raised.value.pull_cause is PullCause.DENIED


async def test_a_missing_image_is_not_asked_for_again_without_the_login(home, registry, store):
    log_in(home / DOCKER, {registry.host: "me:right"})
    with pytest.raises(ImageNotFound, match=r"^with the login of me in \S+: \S+ not found$"):
        await store.pull(f"{registry.host}/private:2")


async def test_a_pull_secret_is_the_only_login_that_its_pull_tries(home, registry, store):
    log_in(home / DOCKER, {registry.host: "me:right"})
    with pytest.raises(RuntimeServiceError, match=r"^failed to authorize"):
        await store.pull(f"{registry.host}/private:1", {"username": "me", "password": "expired"})


async def test_a_refusal_names_the_helper_that_has_failed(home, registry, store):
    (home / ".docker").mkdir()
    (home / DOCKER).write_text('{"credsStore": "uninstalled"}')
    with pytest.raises(RuntimeServiceError, match=r"docker-credential-uninstalled, which \S+ names: it is not on"):
        await store.pull(f"{registry.host}/private:1")


@pytest.mark.parametrize(
    ("variables", "wanted"),
    [
        ({}, [DOCKER, PODMAN, ".config/containers/auth.json"]),
        ({"DOCKER_CONFIG": "d", "XDG_CONFIG_HOME": "x"}, ["d/config.json", PODMAN, "x/containers/auth.json"]),
        ({"REGISTRY_AUTH_FILE": "mine.json"}, [DOCKER, "mine.json"]),
    ],
)
def test_the_variables_of_docker_and_podman_choose_the_files(home, monkeypatch, variables, wanted):
    for name, value in variables.items():
        monkeypatch.setenv(name, str(home / value))
    assert [file.path for file in sources.files(hosts.LOGINS[:1])] == [home / name for name in wanted]


@pytest.mark.parametrize(
    ("keys", "name", "wanted"),
    [
        (["quay.io", "quay.io/team", "quay.io/team/app"], "quay.io/team/app", "quay.io/team/app"),
        (["quay.io", "quay.io/team"], "quay.io/team/app", "quay.io/team"),
        (["quay.io/te", "quay.io/other", "quay.io.example"], "quay.io/team/app", None),
        (["docker.io"], "docker.io/library/nginx", "docker.io"),
        (["registry-1.docker.io"], "docker.io/library/nginx", "registry-1.docker.io"),
        (["https://index.docker.io/v1/access-token"], "docker.io/library/nginx", None),
    ],
)
def test_the_most_specific_key_has_the_login(home, keys, name, wanted):
    log_in(home / PODMAN, {key: f"me:{key}" for key in keys})
    found = sources.find(sources.files([]), name, [])
    assert [login.credentials["password"] for login in found] == ([wanted] if wanted else [])


@pytest.fixture
def open_folder():
    """A directory that every user can reach."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        os.chmod(folder, 0o777)
        yield Path(folder)


@pytest.mark.root
@pytest.mark.parametrize("closed", ["docker", "docker/certs.d", "docker/certs.d/registry.example"])
def test_settings_that_the_user_may_not_read_are_skipped(open_folder, monkeypatch, closed):
    roots = [open_folder / "docker/certs.d", open_folder / "own"]
    for root in roots:
        (root / "registry.example").mkdir(parents=True)
        (root / "registry.example/hosts.toml").write_text(f'[host."https://{root.name}"]')
    (open_folder / closed).chmod(0o700)
    monkeypatch.setattr(hosts, "CERTIFICATES", tuple(map(str, roots)))
    reference = parse("registry.example/app")
    os.seteuid(NOBODY)
    try:
        mirrors, _server = hosts.servers(reference)
        hidden_from_containerd = [settings._is_closed(str(root)) for root in roots]
    finally:
        os.seteuid(0)
    assert [mirror.url for mirror in mirrors] == ["https://own/v2"]
    assert hidden_from_containerd == [not closed.endswith("example"), False]


#: Becomes root in a namespace as a plain user's cluster does, and prints the login that the helper gives.
_IN_ROOTLESS_CLUSTER = f"""
import ctypes, os
from minik8s.kubelet.images.logins import sources
from minik8s.kubelet.cri.native.imagestore import hosts
sources._MACHINES_RUN = "/"
entered, mapped = os.pipe(), os.pipe()
if child := os.fork():
    os.read(entered[0], 1)
    for name, user in (("uid_map", 1000), ("gid_map", 2000)):
        with open(f"/proc/{{child}}/{{name}}", "w") as file:
            file.write(f"0 {{user}} 1\\n1 0 1")  # the test's files are root's
    os.write(mapped[1], b".")
    os.wait()
else:
    ctypes.CDLL(None).unshare({0x10000000})
    os.write(entered[1], b".")
    os.read(mapped[0], 1)
    os.setgid(0)
    os.setuid(0)
    print(os.geteuid(), *hosts.login("registry.example").values())
"""


@pytest.mark.root
def test_a_helper_has_the_users_own_ids_in_a_rootless_cluster(open_folder):
    helper = open_folder / "docker-credential-ids"
    helper.write_text("""#!/bin/sh\nprintf '{"Username": "%s", "Secret": "%s"}' $(id -u) $(id -g)\n""")
    helper.chmod(0o755)
    (open_folder / "config.json").write_text('{"credsStore": "ids"}')
    variables = os.environ | {"DOCKER_CONFIG": str(open_folder), "PATH": f"{open_folder}:{os.defpath}"}
    output = subprocess.check_output([sys.executable, "-c", _IN_ROOTLESS_CLUSTER], env=variables, text=True)
    assert output.split() == ["0", "1000", "2000"]


def test_field_names_of_a_login_file_match_in_any_case(home):
    (home / DOCKER).parent.mkdir()
    (home / DOCKER).write_text(json.dumps({"Auths": {"example.test": {"Auth": encoded("me:right")}}}))
    logins = sources.find(sources.files(sources.DOCKER_FILES), "example.test/app", [])
    assert [login.credentials for login in logins] == [{"username": "me", "password": "right"}]
