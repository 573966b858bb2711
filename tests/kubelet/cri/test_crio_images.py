"""Loading images into CRI-O with the real skopeo, and what ``doctor`` says about a CRI-O."""

import asyncio
import shutil
import tempfile
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.cluster.host import hostchecks
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.crio import copy_in
from minik8s.kubelet.cri.remote.images import PAUSE, RemoteImages
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images import hostimage
from tests.imagecommand import main
from tests.kubelet.cri.crio_images import serving
from tests.kubelet.images.archives import FULL, docker_files, layout, packed
from tests.kubelet.images.registry_server import build, tar_of

pytestmark = [pytest.mark.root, pytest.mark.binary("skopeo")]

APP = "docker.io/library/app:1"


@pytest.fixture
def crio():
    with tempfile.TemporaryDirectory(prefix="crio-") as folder, serving(Path(folder)) as fake:
        yield fake


def image(text, **options):
    return build([tar_of(("file", text.encode()))], **options)


def command(crio, *arguments):
    return main([f"--engine={crio.endpoint}", *arguments])


def load(crio, files, *flags):
    (crio.folder / "archive").write_bytes(packed(files))
    return command(crio, "load", *flags, str(crio.folder / "archive"))


def call(crio, method, *arguments):
    async def run():
        connection = Connection(crio.endpoint)
        connection.open()
        try:
            return await getattr(RemoteImages(connection), method)(*arguments)
        finally:
            await connection.close()

    return asyncio.run(run())


@pytest.mark.parametrize("form", ["docker", "compressed docker", "oci"])
def test_a_loaded_image_has_its_short_name_and_is_pinned(crio, form):
    built = image("one", compress=form != "docker")
    assert load(crio, layout(built, {FULL: APP}) if form == "oci" else docker_files((built, ["app:1"]))) == 0
    (listed,) = call(crio, "list_images")
    assert (f"sha256:{listed.id}", listed.repo_tags, listed.pinned) == (built.config_digest, [APP], True)
    assert call(crio, "image_status", "app:1") == listed


def test_a_replaced_image_is_freed_once_no_container_uses_it(crio):
    versions = [image(text) for text in ("one", "two", "three")]
    ids = [version.config_digest.removeprefix("sha256:") for version in versions]
    crio.in_use = {ids[0]}
    for version in versions[:2]:
        assert load(crio, layout(version), "--tag=app:1") == 0
    assert {each.id: each.pinned for each in call(crio, "list_images")} == {ids[0]: False, ids[1]: True}
    crio.in_use = set()
    assert load(crio, layout(versions[2]), "--tag=app:1") == 0
    assert [stored["id"] for stored in crio.stored()] == ids[2:]


def podman_builds(crio, built, name):
    """Put an image into the storage, as root's Podman does."""
    (crio.folder / "theirs").write_bytes(packed(docker_files((built, [name]))))
    asyncio.run(copy_in(crio.endpoint.removeprefix("unix://"), f"docker-archive:{crio.folder}/theirs", [name]))


def test_an_image_of_podman_is_no_garbage_even_after_it_was_loaded_and_replaced(crio):
    theirs = image("theirs")
    podman_builds(crio, theirs, APP)
    assert [each.pinned for each in call(crio, "list_images")] == [True]
    for version in (theirs, image("ours")):
        assert load(crio, layout(version), "--tag=app:1") == 0
    assert [each.pinned for each in call(crio, "list_images")] == [True, True]


@pytest.mark.parametrize(("runtime", "removed"), [("cri-o", 0), ("containerd", 1)])
async def test_a_pull_leaves_the_image_that_had_the_name_to_podman(runtime, removed):
    images = RemoteImages(AsyncMock(**{"call.return_value": Mock(runtime_name=runtime, image_ref="new")}))
    images._image_status = AsyncMock(side_effect=[Image("old", [APP], [], 1), Image("old", [], [], 1)])
    images.remove_image = AsyncMock()
    assert await images.pull_image(APP) == "new"
    assert images.remove_image.await_count == removed


def test_an_image_is_removed_with_its_last_name(crio):
    assert load(crio, docker_files((image("one"), ["app:1", "app:2"]))) == 0
    assert command(crio, "rm", "app:2") == 0
    assert [each.repo_tags for each in call(crio, "list_images")] == [[APP]]
    assert command(crio, "rm", "app:1") == 0
    assert crio.stored() == []


def test_a_build_takes_the_layers_of_its_base_from_the_storage(crio, tmp_path):
    assert load(crio, layout(image("one")), "--tag=base:1") == 0
    (tmp_path / "page").write_text("two")
    assert command(crio, "build", "--from=base:1", "--tag=app:1", str(tmp_path)) == 0
    roots = [sorted(file.name for file in layer.iterdir()) for layer in (crio.folder / "root/vfs/dir").iterdir()]
    assert sorted(roots) == [["file"], ["file", "page"]]


def test_the_host_and_pause_images_are_loaded_on_demand(crio):
    assert call(crio, "image_status", hostimage.NAMES[0]).repo_tags == [hostimage.NAME]
    call(crio, "ensure_pause")
    assert call(crio, "image_status", PAUSE).repo_tags == [PAUSE]


def test_without_skopeo_loading_and_doctor_say_how_to_install_it(crio, monkeypatch, capsys):
    which = shutil.which
    monkeypatch.setattr(shutil, "which", lambda name: None if name == "skopeo" else which(name))
    assert load(crio, layout(image("one")), "--tag=app:1") == 1
    assert "apt-get install skopeo" in capsys.readouterr().err
    finding = hostchecks._runtime_of_the_machine(crio.endpoint)
    assert (finding.condition, finding.fatal) == ("skopeo not found", False)
    assert finding.fix.endswith(" skopeo")


def test_doctor_names_a_missing_network(crio):
    crio.network_error = "no CNI configuration file in /etc/cni/net.d/"
    assert crio.network_error in hostchecks._runtime_of_the_machine(crio.endpoint).condition


def test_doctor_names_a_sandbox_image_that_cannot_be_pulled(crio, monkeypatch):
    monkeypatch.setattr(hostchecks.network, "has_default_route", lambda: False)
    assert f'pause_image = "{PAUSE}"' in hostchecks._runtime_of_the_machine(crio.endpoint).fix
    crio.sandbox_image = PAUSE
    assert hostchecks._runtime_of_the_machine(crio.endpoint) is None


def test_doctor_refuses_an_endpoint_that_does_not_answer(tmp_path):
    finding = hostchecks._runtime_of_the_machine(f"unix://{tmp_path}/none")
    assert finding.fatal
    assert "does not answer" in finding.condition
