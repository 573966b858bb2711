import asyncio
import base64
import json
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images import progress
from minik8s.kubelet.kuberuntime import imagemanager
from minik8s.kubelet.kuberuntime.imagemanager import ImageManager, credentials, policy_of
from tests.kubelet.fake_runtime import FakeImages
from tests.kubelet.making import container, pod


class Events:
    def __init__(self) -> None:
        self.told: list[tuple[str, str]] = []

    def __call__(self, type_: str, reason: str, message: str) -> None:
        self.told.append((reason, message))

    @property
    def reasons(self) -> list[str]:
        return [reason for reason, _ in self.told]


def using(image: str, **fields: Any) -> tuple[Object, Object]:
    own = container(**{"image": image, **fields})
    return pod(own), own


@pytest.mark.parametrize(
    ("image", "policy"),
    [
        ("nginx", "Always"),
        ("nginx:latest", "Always"),
        ("nginx:1.27", "IfNotPresent"),
        ("localhost:5000/nginx", "Always"),
        ("nginx@sha256:" + "0" * 64, "IfNotPresent"),
    ],
)
def test_default_pull_policy_depends_on_the_tag(image: str, policy: str) -> None:
    assert policy_of({"image": image}) == policy


async def test_a_present_image_is_not_pulled() -> None:
    images, events = FakeImages("nginx:1"), Events()
    image = await ImageManager(images).ensure(*using("nginx:1"), [], events)
    assert image.repo_tags == ["nginx:1"]
    assert images.pulls == []
    assert events.told == [
        ("Pulled", 'Container image "nginx:1" already present on machine and can be accessed by the pod')
    ]


async def test_missing_image_is_pulled_with_events() -> None:
    images, events = FakeImages(), Events()
    images.registry["nginx:1"] = Image("sha256:9", ["nginx:1"], [], 4711)
    await ImageManager(images).ensure(*using("nginx:1"), [], events)
    assert events.reasons == ["Pulling", "Pulled"]
    assert events.told[1][1].startswith('Successfully pulled image "nginx:1" in ')
    assert events.told[1][1].endswith("Image size: 4711 bytes.")


async def test_pull_policy_always_pulls_a_present_image() -> None:
    images = FakeImages("nginx:1")
    images.registry["nginx:1"] = images.present["nginx:1"]
    await ImageManager(images).ensure(*using("nginx:1", imagePullPolicy="Always"), [], Events())
    assert [name for name, _ in images.pulls] == ["nginx:1"]


async def test_failed_pull_of_a_present_image_suggests_if_not_present() -> None:
    """The image was loaded without a registry, and the tag ``latest`` implies Always."""
    events = Events()
    with pytest.raises(ContainerFailure, match="this node has an image of that name: imagePullPolicy: IfNotPresent"):
        await ImageManager(FakeImages("shop")).ensure(*using("shop"), [], events)
    assert "imagePullPolicy: IfNotPresent" in events.told[-1][1]


async def test_pull_policy_never_does_not_pull() -> None:
    events = Events()
    with pytest.raises(ContainerFailure) as raised:
        await ImageManager(FakeImages()).ensure(*using("nginx:1", imagePullPolicy="Never"), [], events)
    assert raised.value.reason == "ErrImageNeverPull"
    assert events.reasons == ["ErrImageNeverPull"]


async def test_a_failed_pull_backs_off() -> None:
    images, events = FakeImages(), Events()
    puller, wanted = ImageManager(images), using("nginx:1")
    reasons = []
    for _ in range(2):
        with pytest.raises(ContainerFailure) as raised:
            await puller.ensure(*wanted, [], events)
        reasons.append(raised.value.reason)
    assert reasons == ["ErrImagePull", "ImagePullBackOff"]
    assert 9 < raised.value.retry_in <= 10
    assert 'Back-off pulling image "nginx:1": ErrImagePull: nginx:1: not found' in raised.value.message
    assert len(images.pulls) == 1
    assert events.reasons == ["Pulling", "Failed", "BackOff"]


async def test_invalid_image_name_is_reported() -> None:
    with pytest.raises(ContainerFailure) as raised:
        await ImageManager(FakeImages()).ensure(*using("Not A Name"), [], Events())
    assert raised.value.reason == "InvalidImageName"


def secret(**auths: Object) -> Object:
    text = json.dumps({"auths": {key.replace("__", "."): value for key, value in auths.items()}})
    return {"kind": "Secret", "data": {".dockerconfigjson": base64.b64encode(text.encode()).decode()}}


def test_pull_secrets_are_chosen_by_registry() -> None:
    basic = base64.b64encode(b"me:pass:word").decode()
    secrets = [secret(ghcr__io={"auth": basic}, quay__io={"username": "q", "password": "p"})]
    assert credentials("ghcr.io/a/b:1", secrets) == {"username": "me", "password": "pass:word"}
    assert credentials("quay.io/a/b:1", secrets) == {"username": "q", "password": "p"}
    assert credentials("nginx", secrets) is None


def test_docker_hub_credentials_match_under_the_legacy_index_url() -> None:
    hub = {"https://index.docker.io/v1/": {"username": "u", "password": "p"}}
    text = base64.b64encode(json.dumps({"auths": hub}).encode()).decode()
    assert credentials("nginx", [{"data": {".dockerconfigjson": text}}]) == {"username": "u", "password": "p"}


def test_malformed_pull_secret_is_ignored() -> None:
    assert credentials("nginx", [{"data": {".dockerconfigjson": base64.b64encode(b"nonsense").decode()}}]) is None


async def test_each_matching_credential_is_tried_until_one_works() -> None:
    tried = []

    class Private(FakeImages):
        async def pull_image(self, image, auth=None):
            tried.append(auth["username"])
            if auth["username"] == "expired":
                raise RuntimeServiceError("pull access denied")
            self.present[image] = Image("sha256:1", [image], [], 1)

    secrets = [secret(quay__io={"username": user, "password": "p"}) for user in ("expired", "current", "spare")]
    await ImageManager(Private()).ensure(*using("quay.io/a/b:1"), secrets, Events())
    assert tried == ["expired", "current"]


async def test_any_failure_of_a_pull_is_a_warning_event() -> None:
    class Full(FakeImages):
        async def pull_image(self, image, auth=None):
            raise OSError(28, "No space left on device")

    told = []
    with pytest.raises(ContainerFailure) as raised:
        await ImageManager(Full()).ensure(*using("nginx:1"), [], lambda *event: told.append(event))
    assert raised.value.reason == "ErrImagePull"
    assert told[-1] == (
        "Warning",
        "Failed",
        'Failed to pull image "nginx:1": OSError: [Errno 28] No space left on device',
    )


async def test_a_long_pull_reports_progress_to_every_pod_that_waits_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(imagemanager, "_PROGRESS_SECONDS", 0.001)
    finish = asyncio.Event()

    class Slow(FakeImages):
        async def pull_image(self, image, auth=None):
            progress.current().expect("layer", 48_000_000)
            progress.current().advance("layer", 12_000_000)
            await finish.wait()
            self.present[image] = Image("sha256:1", [image], [], 1)

    puller, queues = ImageManager(Slow()), [asyncio.Queue(), asyncio.Queue()]
    async with asyncio.timeout(30), asyncio.TaskGroup() as pulls:
        for queue in queues:
            pulls.create_task(puller.ensure(*using("nginx:1"), [], Events(), queue.put_nowait))
        assert [await queue.get() for queue in queues] == ['Pulling image "nginx:1": 12.0 of 48.0 MB (25%)'] * 2
        finish.set()
    for queue in queues:
        assert [queue.get_nowait() for _ in range(queue.qsize())][-1] == ""


def test_the_keys_of_a_pull_secret_may_have_any_case() -> None:
    text = base64.b64encode(b'{"Auths": {"docker.io": {"Username": "u", "Password": "p"}}}').decode()
    assert credentials("nginx", [{"data": {".dockerconfigjson": text}}]) == {"username": "u", "password": "p"}


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("x:<no value>", "invalid reference format"),
        ("x@sha256:12", "invalid reference format"),
        ("Nginx", "invalid reference format: repository name (library/Nginx) must be lowercase"),
        ("a" * 64, f"invalid repository name ({'a' * 64}), cannot specify 64-byte hexadecimal strings"),
    ],
)
def test_an_invalid_name_gets_upstreams_message(name, problem):
    with pytest.raises(ContainerFailure) as raised:
        imagemanager.check_name(name)
    start = f'Failed to apply default image tag "{name}": couldn\'t parse image name "{name}"'
    assert raised.value.message == f"{start}: {problem}"


async def test_an_image_volume_without_a_reference_has_an_invalid_name():
    own = container(volumeMounts=[{"name": "v", "mountPath": "/v"}])
    stored = pod(own, volumes=[{"name": "v", "image": {}}])
    (volume,) = spec.image_volumes(stored, own)
    with pytest.raises(ContainerFailure) as raised:
        await ImageManager(FakeImages()).ensure(stored, volume, [], lambda *event: None)
    assert raised.value.reason == "InvalidImageName"
