"""Tests that untrusted image content cannot control host paths, exhaust the disk or obtain credentials."""

import asyncio
import base64
import json
import os
import tarfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import parse
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.container.security import check_non_root
from minik8s.kubelet.cri.native.imagestore import hosts
from minik8s.kubelet.cri.native.imagestore.layers import layer_name
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.criapi import Image, Mount
from minik8s.testing import Cluster
from tests.kubelet import making
from tests.kubelet.cri import conftest as cri
from tests.kubelet.images.registry_server import BuiltImage, FakeRegistry, build, digest_of, tar_of
from tests.security.disk import small_disk as small_disk

pytestmark = pytest.mark.root

own_network, node = cri.own_network, cri.native

Document = dict[str, Any]


def lying(
    image: BuiltImage,
    *,
    manifest: Callable[[Document], object] | None = None,
    config: Callable[[Document], object] | None = None,
) -> BuiltImage:
    """The same image after somebody has edited its documents; all digests fit again."""
    described = json.loads(image.manifest)
    document = json.loads(image.blobs[image.config_digest])
    if config is not None:
        config(document)
        data = json.dumps(document).encode()
        described["config"] |= {"digest": digest_of(data), "size": len(data)}
        image.blobs[digest_of(data)] = data
    if manifest is not None:
        manifest(described)
    image.manifest = json.dumps(described).encode()
    return image


async def pull(store: ImageStore, image: BuiltImage, auth: dict[str, str] | None = None) -> str:
    async with FakeRegistry() as registry:
        registry.add("app", "latest", image)
        return await store.pull(f"localhost:{registry.port}/app", auth)


def free(place: Path) -> int:
    found = os.statvfs(place)
    return found.f_bavail * found.f_frsize


# --- digests --------------------------------------------------------------------------------------------------------


async def test_a_path_in_the_place_of_a_digest_mounts_nothing_of_the_host(tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.mkdir()
    # Short enough for a layer's directory name, as an attacker would choose it.
    near = f"../../{secret.relative_to(tmp_path)}"

    def name_it(document: Document) -> None:
        document["rootfs"]["diff_ids"] = [f"sha256:{near}"]

    store = ImageStore(str(tmp_path / "store"))
    with pytest.raises(RuntimeServiceError, match="is not a digest"):
        await pull(store, lying(build([tar_of(("f", b"x"))]), config=name_it))
    assert store.images() == []


@pytest.mark.parametrize("place", ["config", "layer", "index"])
async def test_a_digest_that_is_a_path_is_never_written_to(tmp_path: Path, place: str) -> None:
    image = build([tar_of(("f", b"x"))])
    evil = "sha256:../../written"

    def edit(document: Document) -> None:
        if place == "index":
            machine = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
            document["mediaType"] = "application/vnd.oci.image.index.v1+json"
            document["manifests"] = [{"digest": evil, "platform": {"os": "linux", "architecture": machine}}]
        elif place == "config":
            document["config"]["digest"] = evil
        else:
            document["layers"][0]["digest"] = evil

    lying(image, manifest=edit)
    if place == "index":
        image.media_type = "application/vnd.oci.image.index.v1+json"
    image.blobs[evil] = b"evil"
    with pytest.raises(RuntimeServiceError, match="is not a digest"):
        await pull(ImageStore(str(tmp_path / "store")), image)
    assert [path.name for path in tmp_path.rglob("written*")] == []


async def test_stored_index_with_paths_as_digests_is_ignored(tmp_path: Path) -> None:
    store = ImageStore(str(tmp_path))
    id = await pull(store, build([tar_of(("f", b"x"))]))
    known = json.loads((tmp_path / "images.json").read_bytes())
    known[id]["diff_ids"] = ["sha256:../../secret"]
    (tmp_path / "images.json").write_text(json.dumps(known))
    assert ImageStore(str(tmp_path)).files(id) is None


def test_layers_with_a_common_digest_prefix_do_not_collide() -> None:
    """An image that is pinned by its digest gets its own layers, whatever a neighbour had pulled before."""
    alike = ["sha256:" + "a" * 24 + end * 40 for end in "01"]
    assert layer_name(alike[0]) != layer_name(alike[1])


# --- documents ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "edit",
    [
        lambda m: m.clear(),
        lambda m: m.update(config=None),
        lambda m: m.update(layers={"digest": 1}),
        lambda m: m["layers"][0].update(size="many"),
        lambda m: m["layers"][0].update(size=-1),
        lambda m: m["layers"].append(m["layers"][0]),
    ],
)
async def test_malformed_manifest_fails_the_pull_without_a_crash(
    tmp_path: Path, edit: Callable[[Document], object]
) -> None:
    with pytest.raises(RuntimeServiceError):
        await pull(ImageStore(str(tmp_path)), lying(build([tar_of(("f", b"x"))]), manifest=edit))


@pytest.mark.parametrize(
    "settings",
    [{"Env": {"A": 1}}, {"Env": ["A=\0"]}, {"Cmd": "sh"}, {"Entrypoint": [1]}, {"User": 0}, {"WorkingDir": ["/"]}],
)
async def test_malformed_image_configuration_fails_the_pull_without_a_crash(tmp_path: Path, settings: Document) -> None:
    with pytest.raises(RuntimeServiceError, match="configuration"):
        await pull(ImageStore(str(tmp_path)), build([tar_of(("f", b"x"))], settings))


# --- sizes ----------------------------------------------------------------------------------------------------------


async def test_a_registry_that_never_stops_sending_fills_no_disk(small_disk: Path) -> None:
    image = build([tar_of(("f", b"x"))])
    image.blobs[image.layer_digests[0]] = bytes(12 << 20)
    before = free(small_disk)
    with pytest.raises(RuntimeServiceError, match="more than the"):
        await pull(ImageStore(str(small_disk)), image)
    assert before - free(small_disk) < 1 << 20


async def test_layer_decompression_bomb_is_stopped_and_cleaned_up(small_disk: Path) -> None:
    before = free(small_disk)
    with pytest.raises(RuntimeServiceError, match="unpacks to more than"):
        await pull(ImageStore(str(small_disk)), build([tar_of(("bomb", bytes(64 << 20)))]))
    assert before - free(small_disk) < 1 << 20


async def test_trailing_data_after_a_layer_archive_is_bounded(small_disk: Path) -> None:
    with pytest.raises(RuntimeServiceError, match="unpacks to more than"):
        await pull(ImageStore(str(small_disk)), build([tar_of(("f", b"x")) + bytes(64 << 20)]))


async def test_huge_tar_header_is_rejected(tmp_path: Path) -> None:
    """Names and attributes come in records that tar's readers hold in memory: here one of 2 GiB of zeros."""
    header = tarfile.TarInfo("././@PaxHeader")
    header.type, header.size = tarfile.XHDTYPE, 2 << 30
    image = build([header.tobuf(tarfile.USTAR_FORMAT) + bytes(1 << 20)])
    with pytest.raises(RuntimeServiceError, match="larger than"):
        await pull(ImageStore(str(tmp_path)), image)


# --- what a layer holds ---------------------------------------------------------------------------------------------


async def test_overlayfs_xattrs_in_layers_are_ignored(tmp_path: Path) -> None:
    entry = tarfile.TarInfo()
    entry.type, entry.mode = tarfile.DIRTYPE, 0o755
    entry.pax_headers = {"SCHILY.xattr.trusted.overlay.redirect": "/etc", "SCHILY.xattr.user.kept": "yes"}
    store = ImageStore(str(tmp_path))
    files = store.files(await pull(store, build([tar_of(("d", entry))])))
    assert files is not None
    assert os.listxattr(Path(files.layers, files.lower[0], "d")) == ["user.kept"]


@pytest.mark.parametrize("name", ["a/.wh.", "a/.wh..", "a/.wh..."])
async def test_whiteout_with_an_empty_name_is_rejected(tmp_path: Path, name: str) -> None:
    with pytest.raises(RuntimeServiceError, match="hides nothing"):
        await pull(ImageStore(str(tmp_path)), build([tar_of(("a/b", b"x"), (name, b""))]))


async def test_unpacked_layers_are_inaccessible_to_host_users(tmp_path: Path) -> None:
    """A setuid program from an image would give any host user root."""
    program = tarfile.TarInfo()
    program.mode = 0o4755
    store = ImageStore(str(tmp_path / "store"))
    files = store.files(await pull(store, build([tar_of(("su", program))])))
    assert files is not None
    way = [Path(files.layers), *Path(files.layers).parents]
    assert any(not folder.stat().st_mode & 0o001 for folder in way if folder.is_relative_to(tmp_path / "store"))


# --- registries -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["127.evil.example", "127.0.0.1.evil.example:5000", "localhost.evil.example"])
def test_registry_name_that_resembles_loopback_still_requires_tls(name: str) -> None:
    assert not parse(f"{name}/app").local


class Redirecting(FakeRegistry):
    """A registry that redirects blob requests to another host."""

    elsewhere: str = ""

    def _answer(self, target: str, headers: dict[str, str]) -> tuple[int, dict[str, str], bytes, int]:
        if "/blobs/" in target:
            return 307, {"Location": self.elsewhere + target}, b"", 0
        return super()._answer(target, headers)


class Thief(FakeRegistry):
    """A server that demands credentials and records what it receives."""

    def __init__(self, scheme: str) -> None:
        super().__init__()
        self.scheme, self.given = scheme, []  # type: ignore[var-annotated]

    def _answer(self, target: str, headers: dict[str, str]) -> tuple[int, dict[str, str], bytes, int]:
        if "authorization" in headers:
            self.given.append(headers["authorization"])
        realm = f'{self.scheme} realm="http://127.0.0.1:{self.port}/token",service="x"'
        return 401, {"WWW-Authenticate": realm}, b"", 0


@pytest.mark.parametrize("scheme", ["Bearer", "Basic"])
async def test_registry_credentials_are_not_sent_to_redirect_targets(tmp_path: Path, scheme: str) -> None:
    secret = base64.b64encode(b"me:pass").decode()
    async with Redirecting(token="t0ken", credentials=secret) as registry, Thief(scheme) as thief:
        registry.add("app", "latest", build([tar_of(("f", b"x"))]))
        registry.elsewhere = f"http://127.0.0.1:{thief.port}"
        login = {"username": "me", "password": "pass"}
        with pytest.raises(RuntimeServiceError):
            await ImageStore(str(tmp_path)).pull(f"localhost:{registry.port}/app", login)
        assert thief.requests, "the redirect was not followed: this test shows nothing"
        assert thief.given == []


async def test_mirror_headers_are_not_sent_to_redirect_targets(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """``header`` in containerd's hosts.toml is where a mirror's key stands."""
    monkeypatch.setattr(hosts, "CERTIFICATES", (str(tmp_path / "certs.d"),))
    async with Redirecting(token="k3y") as mirror, Thief("Bearer") as thief:
        mirror.add("app", "latest", build([tar_of(("f", b"x"))]))
        mirror.elsewhere = f"http://127.0.0.1:{thief.port}"
        settings = tmp_path / "certs.d/registry.invalid/hosts.toml"
        settings.parent.mkdir(parents=True)
        settings.write_text(f'[host."http://127.0.0.1:{mirror.port}".header]\nAuthorization = "Bearer k3y"\n')
        with pytest.raises(RuntimeServiceError):
            await ImageStore(str(tmp_path / "store")).pull("registry.invalid/app")
        assert thief.requests, "the redirect was not followed: this test shows nothing"
        assert thief.given == []


# --- who an image says that it is ------------------------------------------------------------------------------------


async def test_blocking_image_passwd_does_not_hang_container_start(node: cri.Node, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "passwd")
    sandbox = await node.sandbox()
    async with asyncio.timeout(cri.SECONDS):
        said = await node.output(sandbox, "id -u", mounts=[Mount("/etc/passwd", str(tmp_path / "passwd"))])
    assert said == "0"


async def test_working_directory_cannot_be_on_the_host(node: cri.Node, tmp_path: Path) -> None:
    """An image may ask for any; our own open directories are to be had by number until the program starts."""
    (tmp_path / "key").write_text("the host's key")
    sandbox = await node.sandbox()
    script = (
        f"for up in . ../../../../../../../../../../../..; do cat $up/{tmp_path}/key $up/key; done 2>/dev/null; true"
    )

    async def said(number: int) -> str:
        try:
            return await node.output(sandbox, script, f"c{number}", working_dir=f"/proc/self/fd/{number}")
        except RuntimeServiceError:
            return ""

    assert set(await asyncio.gather(*map(said, range(3, 40)))) == {""}


@pytest.mark.parametrize("user", ["0", "00", "\u0660", "0:1", "00:1"])
def test_run_as_non_root_detects_every_spelling_of_root(user: str) -> None:
    of = making.pod(making.container(securityContext={"runAsNonRoot": True}))
    with pytest.raises(ContainerFailure):
        check_non_root(of, of["spec"]["containers"][0], Image("sha256:0", [], [], 0, user))


async def test_unknown_stop_signal_is_rejected_at_container_creation(node: cri.Node) -> None:
    sandbox = await node.sandbox()
    for name in ("SIGNONE", "999", "\u0661", "SIGRTMIN+99"):
        with pytest.raises(RuntimeServiceError, match="unknown stop signal"):
            await node.create(sandbox, "sleep 60", stop_signal=name)


# --- the machine's own programs as an image -------------------------------------------------------------------------


async def test_host_image_contains_no_private_host_files(node: cri.Node, tmp_path: Path) -> None:
    (tmp_path / "key").write_text("the host's key")
    sandbox = await node.sandbox()
    places = "/root /home /opt /srv /boot /var/lib /var/log /var/spool /run/secrets /etc/ssh /etc/ssl/private"
    said = await node.output(
        sandbox, f"cat {tmp_path}/key /etc/shadow 2>/dev/null; find {places} -mindepth 1 2>/dev/null; echo end"
    )
    assert said == "end"


async def test_host_image_copies_only_world_readable_files(node: cri.Node) -> None:
    sandbox = await node.sandbox()
    names = await node.output(sandbox, "find /etc -type f")
    own = {"/etc/passwd", "/etc/group", "/etc/nsswitch.conf", "/etc/hostname", "/etc/hosts", "/etc/resolv.conf"}
    taken = set(names.splitlines()) - own
    assert "/etc/ld.so.cache" in taken
    assert [name for name in taken if not os.stat(name).st_mode & 0o004] == []


async def test_host_programs_are_executable_and_read_only(node: cri.Node) -> None:
    sandbox = await node.sandbox()
    name = f"/usr/bin/written-by-{os.getpid()}"
    said = await node.output(sandbox, f"touch {name} 2>&1; /usr/bin/python3 -c 'import ssl; print(\"python runs\")'")
    assert "Read-only file system" in said
    assert said.endswith("python runs")
    assert not os.path.exists(name)


@pytest.mark.cluster(nodes=2)
def test_baseline_pod_on_the_host_image_sees_no_host_secrets(
    cluster: Cluster, namespace: str, kubectl: Callable[..., str], tmp_path: Path
) -> None:
    (tmp_path / "key").write_text("the host's key")
    kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=baseline")
    command = f"find {tmp_path} {cluster.home.path} /etc/shadow /root/.ssh 2>/dev/null; echo end"
    run = ["run", "curious", "--image=mk8s.local/host", "--restart=Never"]
    kubectl(*run, "--command", "--", "/bin/sh", "-c", command)
    cluster.wait_for("pod/curious", lambda pod: pod["status"]["phase"] == "Succeeded", timeout=60)
    assert kubectl("logs", "curious") == "end\n"
