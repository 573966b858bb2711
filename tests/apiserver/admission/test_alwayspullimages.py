"""The AlwaysPullImages plugin."""

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import by_kind
from minik8s.apiserver.admission.alwayspullimages import AlwaysPullImages
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.authentication.user import User


async def admitted(images: list[str], before: list[str] | None = None) -> list[str]:
    """Return the pull policies that containers with these images get; the last one is an init container."""

    def pod(names: list[str]) -> Object:
        made = [{"name": str(i), "image": name, "imagePullPolicy": "Never"} for i, name in enumerate(names)]
        return {"metadata": {"name": "p"}, "spec": {"containers": made[:-1], "initContainers": made[-1:]}}

    resource, new = by_kind("v1", "Pod"), pod(images)
    assert resource is not None
    operation, old = ("CREATE", None) if before is None else ("UPDATE", pod(before))
    await AlwaysPullImages().admit(Attributes(operation, resource, new, old, User("u"), name="p"))
    return [c["imagePullPolicy"] for c in new["spec"]["containers"] + new["spec"]["initContainers"]]


async def test_new_images_get_pull_policy_always() -> None:
    assert await admitted(["a", "b"]) == ["Always", "Always"]
    assert await admitted(["a", "c"], before=["a", "b"]) == ["Always", "Always"]


async def test_pod_update_without_new_images_keeps_its_pull_policies() -> None:
    assert await admitted(["a", "b"], before=["a", "b"]) == ["Never", "Never"]
