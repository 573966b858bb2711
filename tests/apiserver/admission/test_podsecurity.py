"""How the PodSecurity plugin looks up a namespace's level, and what it exempts."""

from types import SimpleNamespace
from typing import Any

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.podsecurity import PodSecurity, settings
from minik8s.apiserver.authentication.user import User


async def test_pod_security_is_enforced_in_a_namespace_not_yet_cached() -> None:
    """The namespace was just created through another API server; without its labels everything would be allowed."""
    labelled = {"metadata": {"name": "new", "labels": {"pod-security.kubernetes.io/enforce": "baseline"}}}

    async def read_from_store(key: str) -> tuple[Any, int] | None:
        return (labelled, 7) if key == "new" else None

    unseen = SimpleNamespace(body=lambda key: None, get=lambda key: None)
    plugin = PodSecurity(SimpleNamespace(read_from_store=read_from_store), unseen, lambda namespace: [])  # type: ignore[arg-type]
    pods = lookup("", "v1", "pods")
    assert pods is not None
    pod = {"metadata": {"name": "p"}, "spec": {"hostPID": True, "containers": []}}
    with pytest.raises(StatusError, match="host namespaces"):
        await plugin.validate(Attributes("CREATE", pods, pod, None, User("u"), namespace="new", name="p"))


def baseline_plugin(**exemptions) -> PodSecurity:
    configured = settings({"defaults": {"enforce": "baseline"}, "exemptions": exemptions})
    unlabelled = SimpleNamespace(body=lambda key: b"{}")
    return PodSecurity(None, unlabelled, lambda namespace: [], configured)


def host_pod(image: str = "app:1") -> Any:
    spec = {"hostPID": True, "runtimeClassName": "kata", "containers": [{"name": "c", "image": image}]}
    return {"metadata": {"name": "p"}, "spec": spec}


def writing(pod: Any, old: Any = None) -> Attributes:
    operation = "UPDATE" if old else "CREATE"
    return Attributes(operation, lookup("", "v1", "pods"), pod, old, User("ci"), namespace="shop", name="p")


@pytest.mark.parametrize(("field", "name"), [("usernames", "ci"), ("namespaces", "shop"), ("runtimeClasses", "kata")])
async def test_an_exemption_covers_only_what_it_names(field: str, name: str) -> None:
    await baseline_plugin(**{field: [name]}).validate(writing(host_pod()))
    with pytest.raises(StatusError, match="host namespaces"):
        await baseline_plugin(**{field: [f"{name}2"]}).validate(writing(host_pod()))


async def test_an_existing_violator_may_be_updated_but_not_get_another_image() -> None:
    await baseline_plugin().validate(writing(host_pod(), host_pod()))
    with pytest.raises(StatusError, match="host namespaces"):
        await baseline_plugin().validate(writing(host_pod("app:2"), host_pod()))


@pytest.mark.parametrize("defaults", [{"enforced": "baseline"}, {"enforce": "basline"}])
def test_a_misspelt_default_is_refused(defaults: Any) -> None:
    with pytest.raises(ValueError, match=r"PodSecurityConfiguration: .*enforce"):
        settings({"defaults": defaults})
