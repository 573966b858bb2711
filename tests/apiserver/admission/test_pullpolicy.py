"""AlwaysPullImages: who may use an image is for its registry to say."""

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import by_kind
from minik8s.apiserver.admission.alwayspullimages import AlwaysPullImages
from minik8s.apiserver.admission_chain import Attributes
from minik8s.apiserver.user import User


async def admitted(images: list[str], before: list[str] | None = None) -> list[str]:
    """The pull policies that containers of these images get, the last one being an init container."""

    def pod(names: list[str]) -> Object:
        made = [{"name": str(i), "image": name, "imagePullPolicy": "Never"} for i, name in enumerate(names)]
        return {"metadata": {"name": "p"}, "spec": {"containers": made[:-1], "initContainers": made[-1:]}}

    resource, new = by_kind("v1", "Pod"), pod(images)
    assert resource is not None
    operation, old = ("CREATE", None) if before is None else ("UPDATE", pod(before))
    await AlwaysPullImages().admit(Attributes(operation, resource, new, old, User("u"), name="p"))
    return [c["imagePullPolicy"] for c in new["spec"]["containers"] + new["spec"]["initContainers"]]


async def test_a_new_image_is_always_asked_for() -> None:
    assert await admitted(["a", "b"]) == ["Always", "Always"]
    assert await admitted(["a", "c"], before=["a", "b"]) == ["Always", "Always"]


async def test_a_pod_whose_images_stay_is_left_alone() -> None:
    assert await admitted(["a", "b"], before=["a", "b"]) == ["Never", "Never"]
